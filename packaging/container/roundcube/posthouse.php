<?php
// SPDX-License-Identifier: Apache-2.0

// No TLS: these connections stay on the Compose network, and work before the server has a trusted certificate.
// Posthouse allows that only from POSTHOUSE_WEBMAIL_ADDRESS.
$config['imap_host'] = 'posthouse:143';
$config['smtp_host'] = 'posthouse:587';
$config['managesieve_host'] = 'posthouse:4190';

// Adds the page for out-of-office replies.
$config['managesieve_vacation'] = 1;
