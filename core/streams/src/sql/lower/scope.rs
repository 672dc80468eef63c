//! Which column a name in a query means.

use crate::expr::{Expr, PSEUDO};
use crate::headers;
use crate::plan::{WINDOW_END, WINDOW_START};
use crate::sql::{Places, names};
use crate::types::{Schema, nearest};
use wellhead_base::{Error, Result};

/// Which columns of the rows at hand belong to which stream of the query.
pub(super) struct Scope<'a> {
    /// Of each stream its name, and of each of its columns the name there and in the rows at hand.
    pub streams: Vec<(String, Vec<(String, String)>)>,
    pub places: &'a Places,
}
impl<'a> Scope<'a> {
    pub fn of(name: &str, schema: &Schema, places: &'a Places) -> Scope<'a> {
        Scope {
            streams: vec![(
                name.to_owned(),
                schema.fields().iter().map(|f| (f.name.clone(), f.name.clone())).collect(),
            )],
            places,
        }
    }
    /// The expression over the rows' own columns.
    pub fn resolve(&self, e: &Expr) -> Result<Expr> {
        rewrite(e, &mut |e| match e {
            Expr::Col(name) => {
                Ok(Some(Expr::Col(self.column(name).map_err(|e| self.places.name(name).of(&e))?)))
            }
            _ => Ok(None),
        })
    }
    /// The column is one of the rows at hand; else an error that offers the nearest.
    fn known(&self, name: &str) -> Result<()> {
        if [WINDOW_START, WINDOW_END, headers::COLUMN].contains(&name)
            || PSEUDO.iter().any(|(n, _)| *n == name)
            || !self.called(name).is_empty()
        {
            return Ok(());
        }
        let mut all: Vec<&str> =
            self.streams.iter().flat_map(|(_, cs)| cs.iter().map(|(n, _)| n.as_str())).collect();
        all.dedup();
        let near =
            nearest(name, &all).map(|n| format!("; did you mean \"{n}\"?")).unwrap_or_default();
        let e = Error::invalid_arg(format!(
            "there is no column \"{name}\" among {}{near}",
            names::listed(all.into_iter())
        ));
        Err(self.places.name(name).of(&e))
    }
    pub fn all_known(&self, e: &Expr) -> Result<()> {
        e.columns()
            .into_iter()
            .filter(|c| {
                !self
                    .streams
                    .iter()
                    .any(|(of, _)| c.strip_prefix(of.as_str()).is_some_and(|r| r.starts_with('.')))
            })
            .try_for_each(|c| self.known(c))
    }
    fn column(&self, name: &str) -> Result<String> {
        for (of, columns) in &self.streams {
            if let Some(c) = name.strip_prefix(of.as_str()).and_then(|r| r.strip_prefix('.')) {
                let at = names::find(c, columns.iter().map(|(n, _)| n.as_str()));
                return at.map(|at| columns[at].1.clone()).ok_or_else(|| {
                    let all: Vec<&str> = columns.iter().map(|(n, _)| n.as_str()).collect();
                    let near = nearest(c, &all)
                        .map(|n| format!("; did you mean \"{n}\"?"))
                        .unwrap_or_default();
                    Error::invalid_arg(format!(
                        "{of} has no column \"{c}\" but {}{near}",
                        names::listed(all.into_iter())
                    ))
                });
            }
        }
        match self.called(name).as_slice() {
            // Pseudo columns, and what a binder will say no to.
            [] => Ok(name.to_owned()),
            [one] => Ok((*one).to_owned()),
            alike if alike.iter().all(|a| a.to_lowercase() == name.to_lowercase()) => {
                Err(Error::invalid_arg(format!(
                    "more than one column is called \"{name}\" but for case: {}",
                    alike.join(", ")
                )))
            }
            _ => Err(Error::invalid_arg(format!(
                "more than one stream has a column \"{name}\": write the stream's name and a dot \
                 before it"
            ))),
        }
    }
    /// The columns of the rows at hand that are called so: exactly, or else but for case.
    fn called(&self, name: &str) -> Vec<&str> {
        let all = || self.streams.iter().flat_map(|(_, cs)| cs);
        let mut found: Vec<&str> =
            all().filter(|(n, _)| n == name).map(|(_, to)| to.as_str()).collect();
        if found.is_empty() {
            let lower = name.to_lowercase();
            found = all()
                .filter(|(n, _)| n.to_lowercase() == lower)
                .map(|(_, to)| to.as_str())
                .collect();
        }
        found.dedup();
        found
    }
}

/// A copy in which some parts are replaced; what is replaced is not looked into.
pub(super) fn rewrite(e: &Expr, f: &mut dyn FnMut(&Expr) -> Result<Option<Expr>>) -> Result<Expr> {
    if let Some(new) = f(e)? {
        return Ok(new);
    }
    let mut many = |list: &[Expr]| list.iter().map(|x| rewrite(x, f)).collect::<Result<Vec<_>>>();
    Ok(match e {
        Expr::Col(_) | Expr::Lit(_) => e.clone(),
        Expr::Call { name, args } => Expr::Call { name: name.clone(), args: many(args)? },
        Expr::Cast { expr, to } => Expr::Cast { expr: Box::new(rewrite(expr, f)?), to: to.clone() },
        Expr::Case { when, otherwise } => Expr::Case {
            when: when
                .iter()
                .map(|(c, t)| Ok((rewrite(c, f)?, rewrite(t, f)?)))
                .collect::<Result<_>>()?,
            otherwise: otherwise.as_deref().map(|x| rewrite(x, f)).transpose()?.map(Box::new),
        },
    })
}
