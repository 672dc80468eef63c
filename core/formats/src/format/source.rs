//! The decoders of a source's keys and values, shared by streams and one-off queries.

use super::connect::{self, Accept};
use super::debezium::{self, Mode, OP_COLUMN};
use super::inferred::{self, MisfitGuard};
use super::input_check::{InputCheck, Probe};
use super::json::{JsonDecoder, Members};
use super::source_schema::SourceSchema;
use super::text::TextCodec;
use super::{Decoded, Decoder, Format, NULL_KEY, Registered, time_unit};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::types::Field;

/// A format's decoder with what depends on the whole source: the meaning of change events, and the
/// comparison of the declaration with the records.
pub struct SourceDecoder {
    inner: Box<dyn Decoder>,
    probe: Probe,
    guard: Option<MisfitGuard>,
    is_key: bool,
}

impl SourceDecoder {
    /// Decodes `fields`, which are some of the source's value columns.
    pub fn value(
        source: impl Into<SourceSchema>,
        fields: &[Field],
        check: &InputCheck,
    ) -> Result<SourceDecoder> {
        let source = &source.into();
        let guard = MisfitGuard::new(source, &source.format, fields);
        let members = Arc::new(Members::of(source)?);
        let inner = match source.format.declared() {
            json @ Format::Json
                if guard.is_some() && (source.is_stream || !names_envelope(source, json)) =>
            {
                Box::new(inferred::json_decoder(source, fields, members, check))
            }
            format => value_decoder(source, format, fields, &members)?,
        };
        Ok(SourceDecoder {
            inner,
            guard,
            probe: Probe::new(check, source, &source.format, fields),
            is_key: false,
        })
    }

    /// Decodes `fields`, which are some of the source's key columns. With a default key format, a
    /// Debezium source reads its keys as written by the converter of its values.
    pub fn key(
        source: impl Into<SourceSchema>,
        fields: &[Field],
        check: &InputCheck,
    ) -> Result<SourceDecoder> {
        let source = &source.into();
        let converter = match (source.format.without_time_units(), &source.key_format) {
            (Format::Debezium(of), Format::Text | Format::Json) => Some(&**of),
            _ => None,
        };
        let format = match converter {
            Some(format @ Format::Registered(_)) => format,
            Some(_) => &Format::ConnectJson,
            None => &source.key_format,
        };
        let open = |fields: &[Field]| -> Result<Box<dyn Decoder>> {
            let json = || connect::ConnectDecoder::new(fields, Accept::Key);
            Ok(match converter {
                Some(Format::Registered(values)) => {
                    let keys = Registered::key(&values.registry, &source.topic);
                    Box::new(EitherKey {
                        framed: Format::Registered(keys).decoder(fields)?,
                        json: json(),
                    })
                }
                Some(_) => Box::new(json()),
                None if source.key_format.is_text() => Box::new(TextCodec::for_key(fields)?),
                None => source.key_format.decoder(fields)?,
            })
        };
        let (inner, mut probe) = (open(fields)?, Probe::new(check, source, format, fields));
        if !source.is_stream {
            probe.check_key_precision(fields, |texts| open(texts).ok());
        }
        Ok(SourceDecoder {
            inner,
            guard: MisfitGuard::new(source, format, fields),
            probe,
            is_key: true,
        })
    }

    /// Reports the records that do not fit an inferred schema as unreadable, instead of stopping.
    #[doc(hidden)]
    pub fn passing_misfits(mut self) -> SourceDecoder {
        self.guard.iter_mut().for_each(|guard| guard.stops = false);
        self
    }

    /// The rows of those records in the last batch, in order.
    #[doc(hidden)]
    pub fn misfits(&self) -> &[usize] {
        self.guard.as_ref().map_or(&[], |guard| &guard.misfits)
    }

    /// Pauses the [`InputCheck`], for records that are not typical of their topic.
    #[doc(hidden)]
    pub fn pause_check(&mut self, is_paused: bool) {
        self.probe.is_paused = is_paused;
    }

    /// Adopts what an earlier decoder of this source found out about this decoder's columns.
    #[doc(hidden)]
    pub fn replay_findings(&self, findings: &[(String, u8, Option<String>)]) {
        self.probe.replay(findings);
    }
}

impl Decoder for SourceDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        if self.is_key && payloads.contains(&Some(NULL_KEY)) {
            let keys: Vec<_> =
                payloads.iter().map(|key| key.filter(|key| *key != NULL_KEY)).collect();
            return self.decode(&keys);
        }
        let mut decoded = self.inner.decode(payloads);
        if let Some(guard) = &mut self.guard {
            guard.check(payloads, &mut decoded);
        }
        if decoded.stop.is_none() && !self.probe.is_paused {
            self.probe.observe(payloads, &decoded);
        }
        decoded
    }
    fn deleted(&self) -> &[usize] {
        self.inner.deleted()
    }
}

/// Reads a batch of keys by the registry if they have a schema id, and otherwise as JSON or text.
struct EitherKey {
    framed: Box<dyn Decoder>,
    json: connect::ConnectDecoder,
}

impl Decoder for EitherKey {
    fn decode(&mut self, keys: &[Option<&[u8]>]) -> Decoded {
        let has_id = keys.iter().flatten().any(|key| key.starts_with(&[0]));
        if has_id { self.framed.decode(keys) } else { self.json.decode(keys) }
    }
}

fn value_decoder(
    source: &SourceSchema,
    format: &Format,
    fields: &[Field],
    members: &Arc<Members>,
) -> Result<Box<dyn Decoder>> {
    let is_stream = source.is_stream;
    let (of, mode) = match format {
        Format::Inferred { of, .. } => return value_decoder(source, of, fields, members),
        Format::TimeUnits { of, units } => {
            time_unit::check(units, &source.fields)?;
            return time_unit::decoder(of, units, fields, |fields| {
                value_decoder(source, of, fields, members)
            });
        }
        Format::Debezium(of) if is_stream && source.fields.iter().any(|f| f.name == OP_COLUMN) => {
            (&**of, Mode::Events)
        }
        _ if !is_stream && names_envelope(source, format) => (format, Mode::Envelope),
        Format::Json => {
            let decoder = JsonDecoder::new(fields).with_members(members).allowing_non_finite();
            return Ok(Box::new(decoder.converting_scalars(!source.format.is_inferred())));
        }
        _ => return format.decoder_with(fields, members),
    };
    Ok(Box::new(debezium::DebeziumDecoder::new(of, fields, mode)?))
}

/// Whether the source declares fields of Debezium's envelope itself.
fn names_envelope(source: &SourceSchema, format: &Format) -> bool {
    use wellhead_expr::types::Type;
    let is_after = |f: &Field| {
        f.name.starts_with("after.")
            || f.name == "after" && matches!(f.ty, Type::Json | Type::Struct(_))
    };
    let has_op = || {
        format
            .fields("")
            .ok()
            .flatten()
            .is_some_and(|f| f.contains(&Field::new("op", Type::String)))
    };
    !matches!(format, Format::Debezium(_))
        && source.fields.iter().any(is_after)
        && (format.is_json() || has_op())
}
