//! Avro compatibility by the rules of schema resolution (Avro's `SchemaCompatibility`): names,
//! aliases, promotions, unions, defaults and symbols. Each incompatibility has a path.

use super::{Avro, Field, Named, Node, Primitive, Shape};
use crate::budget::{Budget, NODE_BYTES, PAIR_STEPS};
use crate::direction::Direction;
use std::collections::BTreeSet;
use std::collections::HashMap;

/// The limit per pair of types. A type used twice on each level doubles the count per level.
const INCOMPATIBILITIES_MAX: usize = 200;

#[derive(Debug, Clone)]
struct Incompatibility {
    kind: &'static str,
    /// Includes the path. `{r}` and `{w}` are placeholders for the reader and the writer.
    description: String,
    additional_info: String,
}

struct Checker<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// Results by the addresses of both types; `None` while the pair is being compared.
    memo: HashMap<(usize, usize), Option<Vec<Incompatibility>>>,
    path: Vec<String>,
    depth: usize,
    /// The branches of the reader's unions by name and alias; unnamed types are under `None`.
    unions: HashMap<usize, HashMap<Option<&'a str>, Vec<&'a Node>>>,
    budget: &'a Budget,
}

impl Avro {
    /// Lists the reasons why this schema cannot read data written with `writer`.
    pub(crate) fn incompatibilities(
        &self,
        writer: &Avro,
        sides: Direction,
        budget: &Budget,
    ) -> Vec<String> {
        let mut checker = Checker {
            reader: self,
            writer,
            memo: HashMap::new(),
            path: Vec::new(),
            depth: 0,
            unions: HashMap::new(),
            budget,
        };
        let describe = |c: Incompatibility| {
            let description =
                c.description.replacen("{r}", sides.reader, 1).replacen("{w}", sides.writer, 1);
            format!(
                "{{errorType:'{}', description:'{description}', additionalInfo:'{}'}}",
                c.kind, c.additional_info
            )
        };
        checker.nodes(&self.root, &writer.root).into_iter().map(describe).collect()
    }
}

fn type_name(schema: &Avro, node: &Node) -> String {
    let name = match node {
        Node::Primitive(plain, _) => plain.name(),
        Node::Array(..) => "array",
        Node::Map(..) => "map",
        Node::Union(_) => "union",
        Node::Name(name) => match schema.named(name).shape {
            Shape::Record { .. } => "record",
            Shape::Enum { .. } => "enum",
            Shape::Fixed { .. } => "fixed",
        },
    };
    name.to_uppercase()
}

/// The cost of matching the names in a type.
fn steps(named: &Named) -> usize {
    let name = |name: &String| PAIR_STEPS / 4 + name.len() / 16;
    let members: usize = match &named.shape {
        Shape::Record { fields, .. } => {
            fields.iter().flat_map(|f| f.aliases.iter().chain([&f.name])).map(name).sum()
        }
        Shape::Enum { symbols, .. } => symbols.iter().map(name).sum(),
        Shape::Fixed { .. } => 0,
    };
    members + named.aliases.iter().map(|a| name(&a.full())).sum::<usize>()
}

/// The address of a type's definition, which identifies it.
fn address(schema: &Avro, node: &Node) -> usize {
    match node {
        Node::Name(name) => std::ptr::from_ref(schema.named(name)).addr(),
        _ => std::ptr::from_ref(node).addr(),
    }
}

impl<'a> Checker<'a> {
    fn pointer(&self) -> String {
        let escaped: Vec<_> =
            self.path.iter().map(|p| p.replace('~', "~0").replace('/', "~1")).collect();
        format!("/{}", escaped.join("/"))
    }
    fn incompatibility(
        &self,
        kind: &'static str,
        description: &str,
        additional_info: String,
    ) -> Vec<Incompatibility> {
        let description =
            description.replace("{at}", &self.pointer()).replace("{more}", &additional_info);
        self.copy(&[Incompatibility { kind, description, additional_info }])
    }
    /// Copies incompatibilities, and charges their memory.
    fn copy(&self, incompatibilities: &[Incompatibility]) -> Vec<Incompatibility> {
        let bytes: usize = incompatibilities
            .iter()
            .map(|c| NODE_BYTES + c.description.len() + c.additional_info.len())
            .sum();
        self.budget.allocate(NODE_BYTES + bytes).map_or_default(|()| incompatibilities.to_vec())
    }
    fn within<T>(&mut self, path: impl ToString, f: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(path.to_string());
        let out = f(self);
        self.path.pop();
        out
    }

    fn nodes(&mut self, reader: &'a Node, writer: &'a Node) -> Vec<Incompatibility> {
        let names = reader.name_len() + writer.name_len();
        if self.budget.descend(self.depth).and(self.budget.spend(names / 8)).is_err() {
            return Vec::new();
        }
        let pair = (address(self.reader, reader), address(self.writer, writer));
        match self.memo.get(&pair) {
            Some(Some(incompatibilities)) => return self.copy(incompatibilities),
            // A recursive type is compatible unless another part of it is not.
            Some(None) => return Vec::new(),
            None => {}
        }
        self.memo.insert(pair, None);
        self.depth += 1;
        let mut found = self.compare(reader, writer);
        found.truncate(INCOMPATIBILITIES_MAX);
        self.depth -= 1;
        self.memo.insert(pair, Some(self.copy(&found)));
        found
    }

    /// Compares with an empty path: a mismatch inside a union is reported at the union's path.
    fn compare_from_root(&mut self, reader: &'a Node, writer: &'a Node) -> Vec<Incompatibility> {
        let path = std::mem::take(&mut self.path);
        let found = self.nodes(reader, writer);
        self.path = path;
        found
    }

    fn compare(&mut self, reader: &'a Node, writer: &'a Node) -> Vec<Incompatibility> {
        use Primitive::{Bytes, Double, Float, Int, Long, String as Text};
        match (reader, writer) {
            (Node::Union(_), Node::Union(branches)) => {
                let mut all = Vec::new();
                for (i, branch) in branches.iter().enumerate() {
                    if !self.compare_from_root(reader, branch).is_empty() {
                        all.extend(self.within(i, |c| c.missing_branch(branch)));
                    }
                }
                all
            }

            (_, Node::Union(branches)) => {
                let each = branches.iter().enumerate();
                each.flat_map(|(i, b)| self.within(i, |c| c.nodes(reader, b))).collect()
            }
            (Node::Union(branches), _) => {
                if self
                    .candidates(branches, writer)
                    .into_iter()
                    .any(|b| self.compare_from_root(b, writer).is_empty())
                {
                    return Vec::new();
                }
                self.missing_branch(writer)
            }

            (Node::Array(r, _), Node::Array(w, _)) => self.within("items", |c| c.nodes(r, w)),
            (Node::Map(r, _), Node::Map(w, _)) => self.within("values", |c| c.nodes(r, w)),
            (Node::Primitive(r, _), Node::Primitive(w, _))
                if r == w
                    || matches!(
                        (r, w),
                        (Long, Int)
                            | (Float, Int | Long)
                            | (Double, Int | Long | Float)
                            | (Bytes, Text)
                            | (Text, Bytes)
                    ) =>
            {
                Vec::new()
            }

            (Node::Name(r), Node::Name(w)) => {
                let (r, w) = (self.reader.named(r), self.writer.named(w));
                if self.budget.spend(steps(r) + steps(w)).is_err() {
                    return Vec::new();
                }
                match (&r.shape, &w.shape) {
                    (Shape::Fixed { size }, Shape::Fixed { size: written }) => {
                        let mut all = self.names(r, w);
                        all.extend(self.within("size", |c| c.sizes(*size, *written)));
                        all
                    }
                    (Shape::Enum { .. }, Shape::Enum { .. }) => {
                        let mut all = self.names(r, w);
                        all.extend(self.within("symbols", |c| c.symbols(r, w)));
                        all
                    }
                    (Shape::Record { fields, .. }, Shape::Record { fields: written, .. }) => {
                        let mut all = self.names(r, w);
                        all.extend(self.within("fields", |c| c.fields(fields, written, writer)));
                        all
                    }
                    _ => self.mismatch(reader, writer),
                }
            }
            _ => self.mismatch(reader, writer),
        }
    }

    /// The branches of a reader's union that may match `writer`: Avro pairs named types by name.
    fn candidates(&mut self, branches: &'a [Node], writer: &'a Node) -> Vec<&'a Node> {
        let index = self.unions.entry(branches.as_ptr().addr()).or_insert_with(|| {
            let mut index: HashMap<_, Vec<_>> = HashMap::new();
            for branch in branches {
                let Node::Name(name) = branch else {
                    index.entry(None).or_default().push(branch);
                    continue;
                };
                let named = self.reader.named(name);
                if self.budget.allocate(NODE_BYTES * (1 + named.aliases.len())).is_err() {
                    break;
                }
                for name in std::iter::once(&named.name).chain(&named.aliases) {
                    index.entry(Some(&*name.name)).or_default().push(branch);
                }
            }
            index
        });
        let name = match writer {
            Node::Name(name) => Some(&*self.writer.named(name).name.name),
            _ => None,
        };
        let mut candidates = index.get(&name).cloned().unwrap_or_default();
        // Several namespaces may have the name. The same one most likely matches.
        if let Some(same) = candidates.iter().position(|c| name.is_some() && *c == writer) {
            candidates.swap(0, same);
        }
        self.budget.spend(candidates.len() / 4).map_or_default(|()| candidates)
    }

    fn mismatch(&self, reader: &Node, writer: &Node) -> Vec<Incompatibility> {
        let (r, w) = (type_name(self.reader, reader), type_name(self.writer, writer));
        let description = "The type (path '{at}') of a field in the {r} schema does not match with the \
         {w} schema";
        self.incompatibility(
            "TYPE_MISMATCH",
            description,
            format!("reader type: {r} not compatible with writer type: {w}"),
        )
    }

    fn missing_branch(&self, writer: &Node) -> Vec<Incompatibility> {
        let description = "The {r} schema is missing a type inside a union field at path '{at}' in the \
         {w} schema";
        let type_ = type_name(self.writer, writer);
        self.incompatibility(
            "MISSING_UNION_BRANCH",
            description,
            format!("reader union lacking writer type: {type_}"),
        )
    }

    fn names(&mut self, reader: &Named, writer: &Named) -> Vec<Incompatibility> {
        let (own, written) = (&reader.name, writer.name.full());
        // An alias without a namespace, on a namespaced type, does not match a type without one.
        let alias = |a: &super::Name| {
            if a.namespace.is_none() && own.namespace.is_some() {
                format!(".{}", a.name)
            } else {
                a.full()
            }
        };
        if own.name == writer.name.name || reader.aliases.iter().any(|a| alias(a) == written) {
            return Vec::new();
        }
        let description = "The name of the schema has changed (path '{at}')";
        self.within("name", |c| {
            c.incompatibility("NAME_MISMATCH", description, format!("expected: {written}"))
        })
    }

    fn sizes(&self, size: i64, written: i64) -> Vec<Incompatibility> {
        let description = "The size of FIXED type field at path '{at}' in the {r} schema does not match \
         with the {w} schema";
        let more = format!("expected: {written}, found: {size}");
        if size == written {
            Vec::new()
        } else {
            self.incompatibility("FIXED_SIZE_MISMATCH", description, more)
        }
    }

    fn symbols(&self, reader: &Named, writer: &Named) -> Vec<Incompatibility> {
        let (Shape::Enum { symbols, default }, Shape::Enum { symbols: written, .. }) =
            (&reader.shape, &writer.shape)
        else {
            return Vec::new();
        };
        let known = symbols.iter().collect::<BTreeSet<_>>();
        let missing =
            written.iter().filter(|s| !known.contains(s)).map(|s| &**s).collect::<BTreeSet<_>>();
        if missing.is_empty() || default.is_some() {
            return Vec::new();
        }
        let description =
            "The {r} schema is missing enum symbols '{more}' at path '{at}' in the {w} schema";
        let missing: Vec<&str> = missing.into_iter().collect();
        self.incompatibility(
            "MISSING_ENUM_SYMBOLS",
            description,
            format!("[{}]", missing.join(", ")),
        )
    }

    fn fields(
        &mut self,
        fields: &'a [Field],
        written: &'a [Field],
        writer: &'a Node,
    ) -> Vec<Incompatibility> {
        let by_name: HashMap<&str, &Field> = written.iter().map(|f| (&*f.name, f)).collect();
        let mut all = Vec::new();
        for (i, field) in fields.iter().enumerate() {
            let names = std::iter::once(&field.name).chain(&field.aliases);
            let found: Vec<&Field> = names.filter_map(|n| by_name.get(&**n).copied()).collect();
            all.extend(self.within(i, |c| match found[..] {
                [] => c.missing_field(field, writer),
                [one] => c.within("type", |c| c.nodes(&field.node, &one.node)),
                _ => {
                    let description = "The field '{more}' at path '{at}' in the {r} schema stands for \
                     several fields in the {w} schema";
                    c.incompatibility("NAME_MISMATCH", description, field.name.clone())
                }
            }));
        }
        all
    }

    /// A field that the writer lacks needs a default.
    fn missing_field(&mut self, field: &'a Field, writer: &'a Node) -> Vec<Incompatibility> {
        if field.default.is_some() {
            return Vec::new();
        }
        if let Node::Name(name) = &field.node
            && matches!(self.reader.named(name).shape, Shape::Enum { default: Some(_), .. })
        {
            // An enum's default replaces unknown symbols, not a missing field.
            return self.within("type", |c| c.nodes(&field.node, writer));
        }
        let description = "The field '{more}' at path '{at}' in the {r} schema has no default value and \
         is missing in the {w} schema";
        self.incompatibility("READER_FIELD_MISSING_DEFAULT_VALUE", description, field.name.clone())
    }
}
