// SPDX-License-Identifier: Apache-2.0
import com.datastax.oss.driver.api.core.CqlSession;
import com.google.inject.AbstractModule;
import com.google.inject.Provides;
import com.google.inject.Scopes;
import com.google.inject.Singleton;
import com.google.inject.multibindings.Multibinder;
import com.google.inject.multibindings.ProvidesIntoSet;
import java.time.Clock;
import java.time.Duration;
import java.util.Optional;
import org.apache.james.FakeSearchMailboxModule;
import org.apache.james.JamesServerMain;
import org.apache.james.MemoryJamesConfiguration;
import org.apache.james.MemoryJamesServerMain;
import org.apache.james.backends.cassandra.components.CassandraModule;
import org.apache.james.backends.cassandra.init.CassandraZonedDateTimeModule;
import org.apache.james.backends.cassandra.init.ClusterFactory;
import org.apache.james.backends.cassandra.init.SessionWithInitializedTablesFactory;
import org.apache.james.backends.cassandra.init.configuration.CassandraConfiguration;
import org.apache.james.backends.cassandra.init.configuration.ClusterConfiguration;
import org.apache.james.backends.cassandra.init.configuration.KeyspaceConfiguration;
import org.apache.james.backends.cassandra.versions.CassandraSchemaVersionModule;
import org.apache.james.blob.api.BlobId;
import org.apache.james.blob.api.BlobReferenceSource;
import org.apache.james.blob.api.BlobStore;
import org.apache.james.blob.api.BlobStoreDAO;
import org.apache.james.blob.api.HashBlobId;
import org.apache.james.blob.cassandra.CassandraBlobModule;
import org.apache.james.blob.cassandra.CassandraBlobStoreDAO;
import org.apache.james.domainlist.api.DomainList;
import org.apache.james.domainlist.cassandra.CassandraDomainList;
import org.apache.james.domainlist.cassandra.CassandraDomainListModule;
import org.apache.james.domainlist.lib.DomainListConfiguration;
import org.apache.james.events.EventListener;
import org.apache.james.eventsourcing.eventstore.EventStore;
import org.apache.james.eventsourcing.eventstore.cassandra.CassandraEventStore;
import org.apache.james.eventsourcing.eventstore.cassandra.CassandraEventStoreModule;
import org.apache.james.eventsourcing.eventstore.cassandra.JsonEventSerializer;
import org.apache.james.mailbox.MailboxManager;
import org.apache.james.mailbox.MailboxPathLocker;
import org.apache.james.mailbox.cassandra.CassandraMailboxManager;
import org.apache.james.mailbox.cassandra.CassandraMailboxSessionMapperFactory;
import org.apache.james.mailbox.cassandra.CassandraThreadIdGuessingAlgorithm;
import org.apache.james.mailbox.cassandra.DeleteMessageListener;
import org.apache.james.mailbox.cassandra.ids.CassandraId;
import org.apache.james.mailbox.cassandra.ids.CassandraMessageId;
import org.apache.james.mailbox.cassandra.mail.ACLMapper;
import org.apache.james.mailbox.cassandra.mail.AttachmentBlobReferenceSource;
import org.apache.james.mailbox.cassandra.mail.CassandraACLMapper;
import org.apache.james.mailbox.cassandra.mail.CassandraModSeqProvider;
import org.apache.james.mailbox.cassandra.mail.CassandraUidProvider;
import org.apache.james.mailbox.cassandra.mail.MessageBlobReferenceSource;
import org.apache.james.mailbox.cassandra.mail.eventsourcing.acl.ACLModule;
import org.apache.james.mailbox.cassandra.modules.CassandraAclModule;
import org.apache.james.mailbox.cassandra.modules.CassandraAnnotationModule;
import org.apache.james.mailbox.cassandra.modules.CassandraApplicableFlagsModule;
import org.apache.james.mailbox.cassandra.modules.CassandraAttachmentModule;
import org.apache.james.mailbox.cassandra.modules.CassandraDeletedMessageModule;
import org.apache.james.mailbox.cassandra.modules.CassandraFirstUnseenModule;
import org.apache.james.mailbox.cassandra.modules.CassandraMailboxCounterModule;
import org.apache.james.mailbox.cassandra.modules.CassandraMailboxModule;
import org.apache.james.mailbox.cassandra.modules.CassandraMailboxRecentsModule;
import org.apache.james.mailbox.cassandra.modules.CassandraMessageModule;
import org.apache.james.mailbox.cassandra.modules.CassandraModSeqModule;
import org.apache.james.mailbox.cassandra.modules.CassandraQuotaModule;
import org.apache.james.mailbox.cassandra.modules.CassandraSubscriptionModule;
import org.apache.james.mailbox.cassandra.modules.CassandraThreadModule;
import org.apache.james.mailbox.cassandra.modules.CassandraUidModule;
import org.apache.james.mailbox.cassandra.quota.CassandraCurrentQuotaManager;
import org.apache.james.mailbox.cassandra.quota.CassandraPerUserMaxQuotaManager;
import org.apache.james.mailbox.model.MailboxId;
import org.apache.james.mailbox.model.MessageId;
import org.apache.james.mailbox.quota.CurrentQuotaManager;
import org.apache.james.mailbox.quota.MaxQuotaManager;
import org.apache.james.mailbox.store.BatchSizes;
import org.apache.james.mailbox.store.MailboxSessionMapperFactory;
import org.apache.james.mailbox.store.NoMailboxPathLocker;
import org.apache.james.mailbox.store.StoreMailboxManager;
import org.apache.james.mailbox.store.mail.AttachmentMapperFactory;
import org.apache.james.mailbox.store.mail.MailboxMapperFactory;
import org.apache.james.mailbox.store.mail.MessageMapperFactory;
import org.apache.james.mailbox.store.mail.ModSeqProvider;
import org.apache.james.mailbox.store.mail.NaiveThreadIdGuessingAlgorithm;
import org.apache.james.mailbox.store.mail.ThreadIdGuessingAlgorithm;
import org.apache.james.mailbox.store.mail.UidProvider;
import org.apache.james.mailbox.store.user.SubscriptionMapperFactory;
import org.apache.james.modules.blobstore.server.BlobRoutesModules;
import org.apache.james.rrt.api.RecipientRewriteTable;
import org.apache.james.rrt.cassandra.CassandraRRTModule;
import org.apache.james.rrt.cassandra.CassandraRecipientRewriteTable;
import org.apache.james.server.blob.deduplication.DeDuplicationBlobStore;
import org.apache.james.server.blob.deduplication.GenerationAwareBlobId;
import org.apache.james.server.blob.deduplication.PassThroughBlobStore;
import org.apache.james.server.core.configuration.ConfigurationProvider;
import org.apache.james.sieve.cassandra.CassandraSieveRepository;
import org.apache.james.sieve.cassandra.CassandraSieveRepositoryModule;
import org.apache.james.sieverepository.api.SieveQuotaRepository;
import org.apache.james.sieverepository.api.SieveRepository;
import org.apache.james.user.api.DelegationStore;
import org.apache.james.user.api.UsersRepository;
import org.apache.james.user.cassandra.CassandraDelegationStore;
import org.apache.james.user.cassandra.CassandraRepositoryConfiguration;
import org.apache.james.user.cassandra.CassandraUsersDAO;
import org.apache.james.user.cassandra.CassandraUsersRepositoryModule;
import org.apache.james.user.lib.UsersRepositoryImpl;
import org.apache.james.util.Host;
import org.apache.james.utils.InitializationOperation;
import org.apache.james.utils.InitilizationOperationBuilder;
import org.apache.james.vacation.api.NotificationRegistry;
import org.apache.james.vacation.api.VacationRepository;
import org.apache.james.vacation.cassandra.CassandraNotificationRegistry;
import org.apache.james.vacation.cassandra.CassandraNotificationRegistryModule;
import org.apache.james.vacation.cassandra.CassandraVacationModule;
import org.apache.james.vacation.cassandra.CassandraVacationRepository;

/**
 * Apache James's in-memory application with its Cassandra mailbox, blob store and data modules in place of the in-memory ones.
 * Events, the mail queue and the task manager stay in the process, so neither RabbitMQ nor OpenSearch is needed.
 * tests/support/james.py compiles and starts this class, and passes the settings as system properties.
 */
public final class JamesOnCassandra extends AbstractModule {
    private static final CassandraModule SCHEMA = CassandraModule.aggregateModules(
        CassandraSchemaVersionModule.MODULE, CassandraZonedDateTimeModule.MODULE, CassandraEventStoreModule.MODULE(),
        CassandraBlobModule.MODULE, CassandraAclModule.MODULE, CassandraAnnotationModule.MODULE,
        CassandraApplicableFlagsModule.MODULE, CassandraAttachmentModule.MODULE, CassandraDeletedMessageModule.MODULE,
        CassandraFirstUnseenModule.MODULE, CassandraMailboxCounterModule.MODULE, CassandraMailboxModule.MODULE,
        CassandraMailboxRecentsModule.MODULE, CassandraMessageModule.MODULE, CassandraModSeqModule.MODULE,
        CassandraQuotaModule.MODULE, CassandraSubscriptionModule.MODULE, CassandraThreadModule.MODULE, CassandraUidModule.MODULE,
        CassandraUsersRepositoryModule.MODULE, CassandraDomainListModule.MODULE, CassandraRRTModule.MODULE,
        CassandraVacationModule.MODULE, CassandraNotificationRegistryModule.MODULE, CassandraSieveRepositoryModule.MODULE);

    private final boolean deduplicates = Boolean.getBoolean("test.deduplication");
    private final String form = System.getProperty("test.form");

    public static void main(String[] arguments) throws Exception {
        MemoryJamesConfiguration configuration = MemoryJamesConfiguration.builder().useWorkingDirectoryEnvProperty().build();
        JamesServerMain.main(MemoryJamesServerMain.createServer(configuration)
            .combineWith(new FakeSearchMailboxModule(), new BlobRoutesModules())
            .overrideWith(new JamesOnCassandra()));
    }

    @Override
    protected void configure() {
        bindBlobStore();
        bindMailboxes();
        bindData();
    }

    /** Binds the implementation as a singleton, and each of the types to it. */
    @SafeVarargs
    private <T> void use(Class<T> implementation, Class<? super T>... types) {
        bind(implementation).in(Scopes.SINGLETON);
        for (Class<? super T> type : types) {
            bind(type).to(implementation);
        }
    }

    private void bindBlobStore() {
        use(CassandraBlobStoreDAO.class, BlobStoreDAO.class);
        if (deduplicates) {
            use(DeDuplicationBlobStore.class, BlobStore.class);
        } else {
            use(PassThroughBlobStore.class, BlobStore.class);
        }
        bind(GenerationAwareBlobId.Configuration.class).toInstance(GenerationAwareBlobId.Configuration.builder()
            .duration(Duration.ofSeconds(Long.getLong("test.generation.seconds", Duration.ofDays(30).toSeconds())))
            .family(Integer.getInteger("test.generation.family", 1)));
        bind(BlobId.Factory.class).to(GenerationAwareBlobId.Factory.class);
        Multibinder<BlobReferenceSource> references = Multibinder.newSetBinder(binder(), BlobReferenceSource.class);
        references.addBinding().to(MessageBlobReferenceSource.class);
        references.addBinding().to(AttachmentBlobReferenceSource.class);
    }

    private void bindMailboxes() {
        use(CassandraMailboxManager.class, MailboxManager.class, StoreMailboxManager.class);
        use(CassandraMailboxSessionMapperFactory.class, MailboxSessionMapperFactory.class, MailboxMapperFactory.class,
            MessageMapperFactory.class, AttachmentMapperFactory.class, SubscriptionMapperFactory.class);
        use(CassandraId.Factory.class, MailboxId.Factory.class);
        use(CassandraMessageId.Factory.class, MessageId.Factory.class);
        if (form.equals("random")) {
            use(RandomNumbers.class, UidProvider.class, ModSeqProvider.class);
            use(NaiveThreadIdGuessingAlgorithm.class, ThreadIdGuessingAlgorithm.class);
        } else {
            use(CassandraUidProvider.class, UidProvider.class);
            use(CassandraModSeqProvider.class, ModSeqProvider.class);
            use(CassandraThreadIdGuessingAlgorithm.class, ThreadIdGuessingAlgorithm.class);
        }
        use(CassandraACLMapper.class, ACLMapper.class);
        use(CassandraEventStore.class, EventStore.class);
        use(CassandraPerUserMaxQuotaManager.class, MaxQuotaManager.class);
        use(CassandraCurrentQuotaManager.class, CurrentQuotaManager.class);
        use(NoMailboxPathLocker.class, MailboxPathLocker.class);
        bind(CassandraConfiguration.class).toInstance(form.equals("default")
            ? CassandraConfiguration.DEFAULT_CONFIGURATION
            : CassandraConfiguration.builder()
                .mailboxReadStrongConsistency(false).messageReadStrongConsistency(false).messageWriteStrongConsistency(false)
                .mailboxReadRepair(Optional.ofNullable(System.getProperty("test.read.repair.chance")).map(Float::valueOf))
                .aclEnabled(Optional.of(form.equals("weak"))).build());
        bind(BatchSizes.class).toInstance(BatchSizes.defaultValues());
        Multibinder.newSetBinder(binder(), DeleteMessageListener.DeletionCallback.class);
        Multibinder.newSetBinder(binder(), EventListener.ReactiveGroupEventListener.class).addBinding().to(DeleteMessageListener.class);
    }

    private void bindData() {
        use(CassandraDomainList.class, DomainList.class);
        use(CassandraRecipientRewriteTable.class, RecipientRewriteTable.class);
        use(CassandraUsersDAO.class);
        use(CassandraDelegationStore.class, DelegationStore.class);
        use(CassandraVacationRepository.class, VacationRepository.class);
        use(CassandraNotificationRegistry.class, NotificationRegistry.class);
        use(CassandraSieveRepository.class, SieveRepository.class, SieveQuotaRepository.class);
    }

    @Provides
    @Singleton
    CqlSession session() {
        ClusterConfiguration cluster = ClusterConfiguration.builder()
            .host(Host.parseConfString(System.getProperty("test.cassandra")))
            .localDC(Optional.of(System.getProperty("test.datacenter")))
            .build();
        KeyspaceConfiguration keyspace = KeyspaceConfiguration.builder()
            .keyspace(System.getProperty("test.keyspace")).replicationFactor(1).durableWrites(true);
        return new SessionWithInitializedTablesFactory(ClusterFactory.create(cluster, keyspace), SCHEMA).get();
    }

    @Provides
    @Singleton
    GenerationAwareBlobId.Factory blobIds(Clock clock, GenerationAwareBlobId.Configuration configuration) {
        return new GenerationAwareBlobId.Factory(clock, new HashBlobId.Factory(), configuration);
    }

    @Provides
    @Singleton
    JsonEventSerializer eventSerializer() {
        return JsonEventSerializer.forModules(ACLModule.ACL_UPDATE).withoutNestedType();
    }

    @Provides
    @Singleton
    CassandraRepositoryConfiguration usersConfiguration(ConfigurationProvider provider) throws Exception {
        return CassandraRepositoryConfiguration.from(provider.getConfiguration("usersrepository"));
    }

    @Provides
    @Singleton
    UsersRepository users(DomainList domains, CassandraUsersDAO dao, ConfigurationProvider provider) throws Exception {
        UsersRepositoryImpl<CassandraUsersDAO> users = new UsersRepositoryImpl<>(domains, dao);
        users.configure(provider.getConfiguration("usersrepository"));
        return users;
    }

    @ProvidesIntoSet
    InitializationOperation configureDomains(DomainListConfiguration configuration, CassandraDomainList domains) {
        return InitilizationOperationBuilder.forClass(CassandraDomainList.class).init(() -> domains.configure(configuration));
    }

    @ProvidesIntoSet
    InitializationOperation configureMappings(ConfigurationProvider provider, CassandraRecipientRewriteTable mappings) {
        return InitilizationOperationBuilder.forClass(CassandraRecipientRewriteTable.class)
            .init(() -> mappings.configure(provider.getConfiguration("recipientrewritetable")));
    }
}
