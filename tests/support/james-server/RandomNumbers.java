// SPDX-License-Identifier: Apache-2.0
import java.util.Optional;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.james.mailbox.MessageUid;
import org.apache.james.mailbox.ModSeq;
import org.apache.james.mailbox.model.Mailbox;
import org.apache.james.mailbox.model.MailboxId;
import org.apache.james.mailbox.store.mail.ModSeqProvider;
import org.apache.james.mailbox.store.mail.UidProvider;

/**
 * Random UIDs and MODSEQs, which need no counter in Cassandra. James's distributed POP3 application has providers like these,
 * but is not published on Maven Central. IMAP does not work with them.
 */
public final class RandomNumbers implements UidProvider, ModSeqProvider {
    private static long draw() {
        return ThreadLocalRandom.current().nextLong(1, Long.MAX_VALUE);
    }

    @Override
    public MessageUid nextUid(MailboxId mailbox) {
        return MessageUid.of(draw());
    }

    @Override
    public MessageUid nextUid(Mailbox mailbox) {
        return nextUid(mailbox.getMailboxId());
    }

    @Override
    public Optional<MessageUid> lastUid(Mailbox mailbox) {
        return Optional.of(nextUid(mailbox));
    }

    @Override
    public ModSeq nextModSeq(MailboxId mailbox) {
        return ModSeq.of(draw());
    }

    @Override
    public ModSeq nextModSeq(Mailbox mailbox) {
        return nextModSeq(mailbox.getMailboxId());
    }

    @Override
    public ModSeq highestModSeq(MailboxId mailbox) {
        return nextModSeq(mailbox);
    }

    @Override
    public ModSeq highestModSeq(Mailbox mailbox) {
        return nextModSeq(mailbox);
    }
}
