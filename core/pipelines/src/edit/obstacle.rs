//! What prevents a backfill, and the error that refuses the edit for it.

use wellhead_base::Error;

pub enum Refusal {
    /// The earlier rows of this query cannot follow the edit.
    Obstacle(Obstacle),
    Other(Error),
}

#[derive(Clone)]
pub struct Obstacle {
    pub name: String,
    pub kind: &'static str,
    pub why: String,
    pub breaks_schema: bool,
}

impl Obstacle {
    pub fn to_error(&self) -> Error {
        let Obstacle { name, why, .. } = self;
        if self.breaks_schema {
            return Error::invalid_arg(format!(
                "CREATE OR REPLACE cannot change the key of {name}, or a column's type, without \
                 writing its topic again, but {why}. Otherwise use a new name, or drop {name} \
                 with DELETE TOPIC"
            ));
        }
        let totals = match self.kind {
            "table" | "pipeline" => {
                " Unchanged aggregates then keep their totals, and new ones start empty. A result \
                 without an unchanged one may count only the input that is left."
            }
            _ => "",
        };
        Error::invalid_arg(format!(
            "the edit needs {name} to be computed again, but {why}. To apply it to new rows only, \
             use CREATE OR REPLACE {} {name} WITH (backfill = false) AS ...{totals} To start \
             over, {}",
            self.kind.to_uppercase(),
            self.start_over()
        ))
    }

    /// The error of an edit whose totals cannot continue, even with `backfill = false`.
    pub fn to_lost_totals_error(&self) -> Error {
        let Obstacle { name, why, .. } = self;
        Error::invalid_arg(format!(
            "the edit needs {name} to be computed again, but {why}. Its unchanged aggregates would \
             lose their totals, so store the new query under another name. To start over, {}",
            self.start_over()
        ))
    }

    fn start_over(&self) -> String {
        match self.kind {
            "pipeline" => "use DROP PIPELINE".to_owned(),
            "table" | "stream" => {
                format!("use DROP {} {} DELETE TOPIC", self.kind.to_uppercase(), self.name)
            }
            _ => "drop its result with DROP ... DELETE TOPIC".to_owned(),
        }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Refusal {
        Refusal::Other(error)
    }
}
