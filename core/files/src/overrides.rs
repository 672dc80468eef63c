//! What the topic and the other files of a load decide about one file. A load stores this in its
//! checkpoints, so the names and the JSON must not change.

use crate::number::Decimal;
use crate::options::DeclaredType;
use crate::read_options::ReadOptions;
use crate::time::Order;
use wellhead_base::Result;
use wellhead_expr::Type;

const DECIMAL: &str = "decimal";
const DATES: &str = "dates";
const TEXT_COLUMN: &str = "text";
const TYPE: &str = "type";
const NULL_COLUMN: &str = "nulls";

/// The settings, by name and value, in which a file is read differently than it would be alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides(Vec<(String, String)>);

impl Overrides {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this has every setting of `other`.
    pub fn includes(&self, other: &Overrides) -> bool {
        other.0.iter().all(|setting| self.0.contains(setting))
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(&self.0).expect("strings have a form in JSON")
    }

    pub fn from_json(text: &str) -> Option<Overrides> {
        serde_json::from_str(text).ok().map(Overrides)
    }

    pub(crate) fn set_decimal(&mut self, decimal: Decimal) {
        self.push(DECIMAL, &decimal.sign().to_string());
    }

    pub(crate) fn set_order(&mut self, order: Order) {
        let value = match order {
            Order::DayFirst => "dmy",
            Order::MonthFirst => "mdy",
            Order::YearFirst => "ymd",
        };
        self.push(DATES, value);
    }

    /// Keeps the column's values as they are written.
    pub(crate) fn read_as_text(&mut self, column: &str) {
        self.push(TEXT_COLUMN, column);
    }

    pub(crate) fn set_type(&mut self, column: &str, ty: &Type) {
        self.push(TYPE, &format!("{column}={ty}"));
    }

    /// Reads markers such as `NA` as null, also if the column has no other values.
    pub(crate) fn read_markers_as_null(&mut self, column: &str) {
        self.push(NULL_COLUMN, column);
    }

    fn push(&mut self, name: &str, value: &str) {
        self.0.push((name.to_owned(), value.to_owned()));
    }

    pub(crate) fn apply(&self, options: &mut ReadOptions) -> Result<()> {
        for (name, value) in &self.0 {
            match name.as_str() {
                DECIMAL | DATES => options.set(name, value)?,
                TEXT_COLUMN => {
                    options.base.types.push((value.clone(), DeclaredType::Type(Type::String)));
                }
                TYPE if let Some((column, ty)) = value.rsplit_once('=') => {
                    let ty = DeclaredType::Type(Type::parse(ty)?);
                    options.base.types.push((column.to_owned(), ty));
                }
                NULL_COLUMN => options.sampling.null_columns.push(value.clone()),
                // A later release stored it.
                _ => {}
            }
        }
        Ok(())
    }
}
