// SPDX-License-Identifier: Apache-2.0
//! What a mail program does with the crate jmap-client: URL USER PASSWORD. It panics where something is not as it should be.

use jmap_client::client::Client;
use jmap_client::core::query::Filter;
use jmap_client::email::{self, Property};
use jmap_client::mailbox::{self, Role};

const LETTER: &[u8] = b"From: Bob <bob@example.net>\r\nTo: alice@example.org\r\nSubject: Tea for two\r\n\r\nAt five?\r\n";

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [url, user, password] = arguments.as_slice() else { panic!("URL USER PASSWORD") };
    let client = Client::new().credentials((user.as_str(), password.as_str())).connect(url).unwrap();
    assert_eq!(client.session().username(), user);

    let inbox = client
        .mailbox_query(mailbox::query::Filter::role(Role::Inbox).into(), None::<Vec<_>>)
        .unwrap()
        .take_ids()
        .pop()
        .unwrap();
    let work = client.mailbox_create("Work", None::<String>, Role::None).unwrap().take_id();
    client.mailbox_rename(&work, "Play").unwrap();
    let named = client.mailbox_get(&work, None::<Vec<_>>).unwrap().unwrap();
    assert_eq!((named.name(), named.total_emails()), (Some("Play"), 0));

    let letter = client.email_import(LETTER.to_vec(), [&inbox], ["$draft"].into(), None).unwrap().take_id();
    let found = client
        .email_query(
            Filter::and([
                email::query::Filter::subject("tea"),
                email::query::Filter::in_mailbox(&inbox),
                email::query::Filter::has_keyword("$draft"),
            ])
            .into(),
            [email::query::Comparator::from()].into(),
        )
        .unwrap();
    assert_eq!(found.ids(), [letter.as_str()]);

    let properties = [Property::Subject, Property::Preview, Property::Keywords, Property::From, Property::ThreadId];
    let seen = client.email_get(&letter, properties.into()).unwrap().unwrap();
    assert_eq!((seen.subject(), seen.preview(), seen.keywords()), (Some("Tea for two"), Some("At five?"), vec!["$draft"]));
    assert_eq!(seen.from().unwrap()[0].email(), "bob@example.net");
    let thread = client.thread_get(seen.thread_id().unwrap()).unwrap().unwrap();
    assert_eq!(thread.email_ids(), [letter.as_str()]);
    let snippets = client.search_snippet_get(Some(email::query::Filter::text("five")), [&letter]).unwrap();
    assert_eq!(snippets.list()[0].preview(), Some("At <mark>five</mark>?"));

    client.email_set_keyword(&letter, "$draft", false).unwrap();
    client.email_set_keywords(&letter, ["$seen", "$important"]).unwrap();
    client.email_set_mailboxes(&letter, [&work]).unwrap();
    let moved = client.email_get(&letter, [Property::Keywords, Property::MailboxIds].into()).unwrap().unwrap();
    let mut keywords = moved.keywords();
    keywords.sort();
    assert_eq!((keywords, moved.mailbox_ids()), (vec!["$important", "$seen"], vec![work.as_str()]));

    client.vacation_response_enable("Away", Some("Back on Monday."), None::<String>).unwrap();
    assert!(client.vacation_response_get(None::<Vec<_>>).unwrap().unwrap().is_enabled());
    client.email_destroy(&letter).unwrap();
    assert!(client.email_get(&letter, None::<Vec<_>>).unwrap().is_none());
    client.mailbox_destroy(&work, true).unwrap();
    assert!(client.is_session_updated()); // its state is still that of the answers
    println!("done");
}
