//! Chooses the questions of each recipe, and their order.

use std::net::IpAddr;

use super::{
    draft::Draft,
    error::InitError,
    form, grammar, keys,
    kind::Kind,
    order, platform,
    question::{NONE, Question},
    recipe::{Existing, RouteRecipe},
    stripe,
};

const PROVIDER: Question<'_> = Question {
    text: "Where is the provider's API?",
    flag: "--upstream",
    grammar: grammar::any,
    example: "",
};

const HOST: Question<'_> = Question {
    text: "\
The file has another upstream, so calls to the provider need a host name of their own.
Which name, that no client uses yet, will your services call the gateway by?",
    flag: "--host",
    grammar: grammar::any,
    example: "",
};

const WATCHED: Question<'_> = Question {
    text: "Which path has the payments? Everything below it is watched, too.",
    ..Question::PATH
};

const BEFORE_PROTECTION: &str = "before `mode: protect`, add what `--recipe keys` writes: \
    `fingerprint: { body: json }` and `responses: { \"428\": release }` to each `idempotency` \
    (docs/operations/shadow-mode.md)";

const ORDER: Question<'_> = Question {
    text: "\
If a response is lost, an operator must find the payment. Where does a request name its order?
Write /order_id for JSON, form:order, query:order, path:order for {order} in the path, or none.",
    flag: "--order",
    grammar: grammar::source,
    example: NONE,
};

/// Without a reference, a request that has no key shows only its path and a hash.
const ORDER_OR_BUYER: Question<'_> = Question {
    text: "\
If a response is lost, an operator must find the payment. Where does the form name its order?
If it has no order, name a field that identifies the buyer. Operators will see its value.
Write form:order, form:email, query:order, path:order for {order} in the path, or none.",
    ..ORDER
};

const AMOUNT: Question<'_> = Question {
    text: "Where is the amount, for operators to see? Write /amount for JSON, form:amount, or none.",
    flag: "--amount",
    grammar: grammar::source,
    example: NONE,
};

impl Draft<'_> {
    /// Asks all questions of the recipe.
    pub(super) fn complete(
        &mut self,
        kind: Kind,
        existing: Option<&Existing<'_>>,
    ) -> Result<(), InitError> {
        if kind.is_provider() {
            return self.provider(kind, existing);
        }
        self.recipe.set("references", RouteRecipe::NO_REFERENCES);
        let upstream = self.upstream(existing)?;
        let flags = &self.arguments.flags;
        if kind == Kind::Order {
            order::complete(self, &upstream)?;
        } else if kind == Kind::Form {
            form::complete(self)?;
        } else if kind == Kind::Watch {
            let methods = self.given_methods()?;
            self.path(&WATCHED, false, &methods)?;
            if self.caller()?.contains("cookie:") {
                self.recipe.show_pages();
            }
            self.note(BEFORE_PROTECTION);
        } else if kind == Kind::Webhook {
            self.recipe = keys::webhook(self, upstream)?.webhook(self.arguments.site());
            keys::event_id(self)?;
        } else {
            self.with_keys(upstream)?;
        }
        // Few people ever look at a watched request or an event, so only the flags apply.
        let is_asked = !matches!(kind, Kind::Watch | Kind::Webhook);
        if kind != Kind::Order || order::has_own_reference(self.arguments) {
            let question = if kind == Kind::Form { &ORDER_OR_BUYER } else { &ORDER };
            self.reference("order", question, flags.order.as_deref(), is_asked)?;
        }
        self.reference("amount", &AMOUNT, flags.amount.as_deref(), is_asked)?;
        self.recipe.name_caller();
        Ok(())
    }

    /// Asks the required questions for clients that send keys.
    pub(super) fn with_keys(&mut self, upstream: String) -> Result<(), InitError> {
        let methods = self.given_methods()?;
        let answers = keys::answers(self, upstream, None)?;
        self.recipe = answers.keys_for(&methods, self.arguments.site(), self.verifier.as_ref());
        keys::set_header(self)
    }

    /// Returns the URL of the first server. In a file that exists, an upstream can also be named.
    fn upstream(&mut self, existing: Option<&Existing<'_>>) -> Result<String, InitError> {
        let (arguments, site) = (self.arguments, self.arguments.site());
        let is_new = site.health.is_some() || !site.more_upstreams.is_empty();
        let names = existing.filter(|_| !is_new).map_or_default(Existing::upstreams);
        let text = format!("Where is your API? Write its URL, or one of: {}.", names.join(", "));
        let question = names.first().map_or(Question::UPSTREAM, |example| Question {
            text: &text,
            example,
            ..Question::UPSTREAM
        });
        let given = arguments.upstream.first().map(String::as_str);
        let answer = question.answer(given, self.ask, |url| {
            keys::upstream_mistake(self, url).filter(|_| !names.contains(&url))
        });
        let mut url = match (answer, &names[..]) {
            (Err(InitError::Unanswered(_)), [only]) => (*only).to_owned(),
            (answer, _) => answer?,
        };
        if names.contains(&&*url) {
            self.upstream = Some(std::mem::replace(&mut url, Question::UPSTREAM.example.into()));
        }
        keys::check_health(self, &url)?;
        self.recipe.set_upstream(&url, site);
        Ok(url)
    }

    fn provider(&mut self, kind: Kind, existing: Option<&Existing<'_>>) -> Result<(), InitError> {
        let (arguments, flags) = (self.arguments, &self.arguments.flags);
        if kind == Kind::StripeOrder {
            stripe::set_call(self)?;
        }
        let usual = self.recipe.get("endpoints").unwrap_or_default();
        let usual = usual.trim_matches(['[', '"', ']']).to_owned();
        let given = arguments.upstream.first().map(String::as_str);
        keys::check_health(self, given.unwrap_or(&usual))?;
        self.put_or_example(&Question { example: &usual, ..PROVIDER }, given, |recipe, url| {
            recipe.set_upstream(url, arguments.site());
            platform::mistake(arguments.target, url).map_or(Ok(()), Err)
        })?;
        if kind == Kind::StripeOrder {
            stripe::key(self)?;
        }
        if kind != Kind::StripeOrder || order::has_own_reference(arguments) {
            self.reference("order", &ORDER, flags.order.as_deref(), true)?;
        }
        self.reference("amount", &AMOUNT, flags.amount.as_deref(), false)?;
        if flags.host.is_some() || existing.is_some_and(|it| it.has_other_upstream(&self.recipe)) {
            self.host()?;
        }
        let about = self.recipe.title().replace("\n# ", " ");
        self.remark(about.trim_matches(['#', ' ', '\n']));
        let host = self.host.as_deref().unwrap_or("the gateway");
        self.remark(&format!(
            "set the base URL of your SDK to {host}; docs/use-cases/calls-to-providers.md shows how"
        ));
        Ok(())
    }

    fn host(&mut self) -> Result<(), InitError> {
        let example = &format!("{}.localhost", self.recipe.get("upstream").unwrap_or_default());
        let given = self.arguments.flags.host.as_deref();
        let host = self.put_or_example(&Question { example, ..HOST }, given, |_, host| {
            let is_name = host.bytes().all(|it| it.is_ascii_alphanumeric() || b".-".contains(&it));
            if is_name && !matches!(host, "" | "localhost") && host.parse::<IpAddr>().is_err() {
                return Ok(());
            }
            Err(format!(
                "is not a host name of its own; write one like `{example}`, without a port"
            ))
        })?;
        self.remark(&format!(
            "{host} must resolve to the gateway; under another name, calls to the provider would \
             go to another upstream"
        ));
        self.host = Some(host);
        Ok(())
    }
}
