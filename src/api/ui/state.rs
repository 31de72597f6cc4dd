//! The state of the web UI, and the admission of a page's caller.

use std::sync::Arc;

use axum::{
    http::{HeaderMap, Uri},
    response::{IntoResponse as _, Redirect, Response},
};
use tonic::Code;

use super::{
    error_page::failed, format::in_query, page::PageContext, page_cache::SharedPages, session,
};
use crate::{auth::authorizer::TokenAuthorizer, call::Api, dispatch::dispatcher::Dispatcher};

/// State shared by the web UI's handlers.
pub(super) struct Ui {
    pub(super) api: Arc<Api>,
    pub(super) gate: Arc<TokenAuthorizer>,
    pub(super) dispatcher: Dispatcher,
    pub(super) shared: SharedPages,
}

impl Ui {
    /// Returns the caller's view of the fleet, or a redirect to the sign-in page.
    #[allow(
        clippy::result_large_err,
        reason = "the error is a response that goes directly to axum"
    )]
    pub(super) fn page_context(
        &self,
        headers: &HeaderMap,
        uri: &Uri,
    ) -> Result<PageContext, Response> {
        match session::admit(&self.gate, headers) {
            Ok(principal) => Ok(PageContext::new(&self.api, principal)),
            Err(status) if status.code() == Code::Unauthenticated => {
                let to = uri.path_and_query().map_or("/ui/", |path| path.as_str());
                Err(Redirect::to(&format!("/ui/sign-in?to={}", in_query(to))).into_response())
            }
            Err(status) => Err(failed(&status)),
        }
    }
}
