# SPDX-License-Identifier: Apache-2.0
"""A keyspace of Apache James 3.9.0, whose jars are not on Maven Central.

The tables follow its classes Cassandra*DataDefinition, and the rows follow its DAOs. The tables of JMAP, the mail queue and the mail
repositories are left out."""

import base64
import hashlib
import uuid

import test_james_and_back as james_3_8
from one_node import DATACENTER, DOMAIN

PASSWORD = "secret"
TABLES = [
    *(table for table in james_3_8.TABLES if table.split()[1] not in ("messageV3", "pop3metadata")),
    "TYPE zoneddatetime (date timestamp, timezone text)",
    "TABLE messageV3 (messageId timeuuid PRIMARY KEY, internalDate timestamp, bodyStartOctet int, bodyOctets bigint, "
    "textualLineCount bigint, fullContentOctets bigint, bodyContent text, headerContent text, contentDescription text, "
    "contentDispositionType text, mediaType text, subType text, contentId text, contentMd5 text, contentTransferEncoding text, "
    "contentLocation text, contentLanguage frozen<list<text>>, contentDispositionParameters frozen<map<text, text>>, "
    "contentTypeParameters frozen<map<text, text>>, attachments list<frozen<attachments>>)",
    "TABLE schemaversion (key timeuuid, value int, PRIMARY KEY (key, value))",
    "TABLE rrt (user text, domain text, mapping text, PRIMARY KEY (user, domain, mapping))",
    "TABLE mappings_sources (mapping_type text, mapping_value text, source text, PRIMARY KEY ((mapping_type, mapping_value), source))",
    "TABLE subscription (user text, mailbox text, PRIMARY KEY (user, mailbox))",
    "TABLE annotation (mailboxId timeuuid, key text, value text, PRIMARY KEY (mailboxId, key))",
    "TABLE aclv2 (id timeuuid, key text, rights set<text>, PRIMARY KEY (id, key))",
    "TABLE UserMailboxACL (userName text, mailboxid timeuuid, rights text, PRIMARY KEY (userName, mailboxid))",
    "TABLE attachmentV2 (idAsUUID uuid PRIMARY KEY, id text, blobId text, type text, message_id timeuuid, size bigint)",
    "TABLE thread_2 (username text, mimeMessageId int, messageId timeuuid, threadId timeuuid, baseSubject int, "
    "PRIMARY KEY ((username, mimeMessageId), messageId))",
    "TABLE quotaLimit (quotaScope text, identifier text, quotaComponent text, quotaType text, quotaLimit bigint, "
    "PRIMARY KEY ((quotaScope, identifier), quotaComponent, quotaType))",
    "TABLE quotaCurrentValue (identifier text, quotaComponent text, quotaType text, currentValue counter, "
    "PRIMARY KEY (identifier, quotaComponent, quotaType))",
    "TABLE sieve (user_name text, script_name text, script_content text, is_active boolean, size bigint, "
    "PRIMARY KEY (user_name, script_name))",
    "TABLE sieve_active (user_name text PRIMARY KEY, script_name text, date timestamp)",
    "TABLE vacation (account_id text PRIMARY KEY, is_enabled boolean, from_date frozen<zoneddatetime>, to_date frozen<zoneddatetime>, "
    "text text, subject text, html text)",
    "TABLE vacation_notification_registry (accountId text, recipientId text, PRIMARY KEY (accountId, recipientId))",
    "TABLE droplist (owner_scope text, owner text, denied_entity text, denied_entity_type text, "
    "PRIMARY KEY ((owner_scope, owner, denied_entity)))",
]
# With quota.compatibility.mode, or after an upgrade from 3.8.
OLD_LIMIT_TABLES = {
    "maxQuota": "quotaRoot text PRIMARY KEY, maxMessageCount bigint, maxStorage bigint",
    "domainMaxQuota": "domain text PRIMARY KEY, maxMessageCount bigint, maxStorage bigint",
    "defaultMaxQuota2": "key text PRIMARY KEY, storage bigint, message bigint",
}


class James(james_3_8.James):
    """`append` and `messages` use the INBOX of the user who was added last."""

    increment = 0  # uid.modseq.increment

    def install(self):
        self.run(f"CREATE KEYSPACE {self.keyspace} WITH replication = {{'class': 'NetworkTopologyStrategy', '{DATACENTER}': 1}}")
        for table in TABLES:
            self.run("CREATE {} .{}".format(*table.split(" ", 1)))
        self.run("INSERT INTO .schemaversion (key, value) VALUES (now(), 15)")
        self.run("INSERT INTO .domains (domain) VALUES (%s)", DOMAIN)

    def new_user(self, user=None):
        user = user or f"{uuid.uuid4().hex[:8]}@{DOMAIN}"
        digest = base64.b64encode(hashlib.sha512(f"{user}{PASSWORD}".encode()).digest()).decode()
        self.run("INSERT INTO .user (name, realname, passwd, algorithm) VALUES (%s, %s, %s, 'SHA-512/salted')", user, user, digest)
        self.mailbox = self.add_mailbox(user, "INBOX")
        return user

    def add_mailbox(self, user, name):
        mailbox = uuid.uuid1()
        self.run("INSERT INTO .mailboxPathV3 (namespace, user, mailboxName, mailboxId, uidvalidity) VALUES ('#private', %s, %s, %s, 7)",
                 user, name, mailbox)  # fmt: skip
        self.run("INSERT INTO .mailbox (id, mailboxbase, name, uidvalidity) VALUES (%s, {namespace: '#private', user: %s}, %s, 7)",
                 mailbox, user, name)  # fmt: skip
        return mailbox

    def next_uid(self):
        return super().next_uid() + self.increment

    def put_script(self, user, name, text):
        self.run("INSERT INTO .sieve (user_name, script_name, script_content, is_active, size) VALUES (%s, %s, %s, true, %s)",
                 user, name, text, len(text))  # fmt: skip
        self.run("INSERT INTO .sieve_active (user_name, script_name, date) VALUES (%s, %s, toTimestamp(now()))", user, name)
        self.run("UPDATE .quotaCurrentValue SET currentValue = currentValue + %s WHERE identifier = %s AND quotaComponent = 'SIEVE' "
                 "AND quotaType = 'size'", len(text), user)  # fmt: skip

    def set_limit(self, identifier, value, component="MAILBOX", kind="count", scope="user"):
        self.run("INSERT INTO .quotaLimit (quotaScope, identifier, quotaComponent, quotaType, quotaLimit) VALUES (%s, %s, %s, %s, %s)",
                 scope, identifier, component, kind, value)  # fmt: skip

    def limits(self, user):
        rows = self.run("SELECT * FROM .quotaLimit WHERE quotaScope = 'user' AND identifier = %s", f"#private&{user}")
        return {(row.quotacomponent, row.quotatype): row.quotalimit for row in rows}

    def usage(self, identifier):
        rows = self.run("SELECT * FROM .quotaCurrentValue WHERE identifier = %s", identifier)
        return {(row.quotacomponent, row.quotatype): row.currentvalue for row in rows}
