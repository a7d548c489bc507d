// SPDX-License-Identifier: Apache-2.0
//! The login of each new connection. The crate does not report a refusal, so the password file is read every time.

use std::ffi::CString;
use std::pin::Pin;
use std::sync::Mutex;

use scylla::authentication::{AuthError, AuthenticatorProvider, AuthenticatorSession, PlainTextAuthenticator};

use crate::ffi::{Options, ReadPassword, text};

const PASSWORD_MAX: usize = 1024;

pub struct Login {
    username: String,
    password: Mutex<String>,
    file: Option<(CString, ReadPassword)>,
}

impl Login {
    pub unsafe fn read(options: &Options) -> Option<Login> {
        let path = unsafe { text(options.password_file) }.and_then(|path| CString::new(path).ok());
        Some(Login {
            username: unsafe { text(options.username) }?,
            password: Mutex::new(unsafe { text(options.password) }.unwrap_or_default()),
            file: path.zip(options.read_password),
        })
    }

    fn current_password(&self) -> String {
        let mut password = self.password.lock().unwrap();
        let mut line = [0; PASSWORD_MAX + 1];
        if let Some((path, read)) = &self.file
            && unsafe { read(path.as_ptr(), line.as_mut_ptr(), line.len()) }
        {
            *password = unsafe { text(line.as_ptr()) }.unwrap_or_default();
        }
        password.clone()
    }
}

type Started = Result<(Option<Vec<u8>>, Box<dyn AuthenticatorSession>), AuthError>;

impl AuthenticatorProvider for Login {
    /// Has the signature that the trait's `#[async_trait]` expands to.
    fn start_authentication_session<'own, 'name, 'future>(
        &'own self,
        name: &'name str,
    ) -> Pin<Box<dyn Future<Output = Started> + Send + 'future>>
    where
        'own: 'future,
        'name: 'future,
    {
        let plain = PlainTextAuthenticator::new(self.username.clone(), self.current_password());
        Box::pin(async move { plain.start_authentication_session(name).await })
    }
}
