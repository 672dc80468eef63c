//! The catalog's relations and their columns.

use super::System;
use super::rows::{self, Rows};
use super::types::SystemType;

/// The relations with rows that do not depend on the tables.
const WITHOUT_TABLES: [&str; 8] = [
    "pg_am",
    "pg_collation",
    "pg_database",
    "pg_namespace",
    "pg_roles",
    "pg_tablespace",
    "pg_type",
    "information_schema.schemata",
];

pub struct Relation {
    /// Only the names in `information_schema` are qualified.
    pub name: &'static str,
    pub oid: u32,
    /// Each is `name:type`, and ends in `=value` if all rows have that value. `=-` is null.
    columns: &'static str,
    /// Gives the other columns. None if the relation is always empty.
    rows: Option<fn(&System) -> Rows>,
}

pub struct RelationColumn {
    pub name: &'static str,
    pub ty: SystemType,
    pub values: Values,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Values {
    Varying,
    Null,
    Constant(&'static str),
}

impl Relation {
    /// The parser has removed the schema `pg_catalog` from the name.
    pub fn find(name: &str) -> Option<&'static Relation> {
        RELATIONS.iter().find(|relation| relation.name.eq_ignore_ascii_case(name))
    }

    fn is_empty(&self) -> bool {
        self.rows.is_none()
    }

    pub fn lists_tables(&self) -> bool {
        !self.is_empty() && !WITHOUT_TABLES.contains(&self.name)
    }

    pub fn columns(&self) -> impl Iterator<Item = RelationColumn> {
        self.columns.split(' ').map(|column| {
            let (name, rest) = column.split_once(':').expect("a column has a type");
            let (ty, values) = match rest.split_once('=') {
                None if self.is_empty() => (rest, Values::Null),
                None => (rest, Values::Varying),
                Some((ty, "-")) => (ty, Values::Null),
                Some((ty, value)) => (ty, Values::Constant(value)),
            };
            RelationColumn { name, ty: SystemType::named(ty).expect("the type exists"), values }
        })
    }

    /// Each has the values of the varying columns.
    pub fn rows(&self, system: &System) -> Rows {
        let rows = self.rows.map_or_default(|rows| rows(system));
        let varying = self.columns().filter(|column| column.values == Values::Varying).count();
        assert!(rows.iter().all(|row| row.len() == varying), "{}", self.name);
        rows
    }
}

const fn filled(
    name: &'static str,
    oid: u32,
    rows: fn(&System) -> Rows,
    columns: &'static str,
) -> Relation {
    Relation { name, oid, columns, rows: Some(rows) }
}

const fn empty(name: &'static str, oid: u32, columns: &'static str) -> Relation {
    Relation { name, oid, columns, rows: None }
}

#[rustfmt::skip]
pub static RELATIONS: &[Relation] = &[
    filled("pg_am", 2601, rows::access_methods, "oid:oid amname:name amtype:char"),
    filled("pg_attrdef", 2604, rows::defaults, "adrelid:oid adnum:int2 adbin:text"),
    filled("pg_attribute", 1249, rows::attributes,
        "attrelid:oid attname:name atttypid:oid attstattarget:int4=-1 attlen:int2 attnum:int2 \
         attndims:int4 atttypmod:int4 attstorage:char attcompression:char= attnotnull:bool \
         atthasdef:bool atthasmissing:bool=false attidentity:char= attgenerated:char= \
         attisdropped:bool=false attislocal:bool=true attinhcount:int4=0 attcollation:oid \
         attacl:text[]=- attoptions:text[]=- attfdwoptions:text[]=-"),
    filled("pg_class", 1259, rows::classes,
        "oid:oid relname:name relnamespace:oid=2200 reltype:oid=0 reloftype:oid=0 relowner:oid=10 \
         relam:oid reltablespace:oid=0 reltuples:float4=-1 reltoastrelid:oid=0 relhasindex:bool \
         relisshared:bool=false relpersistence:char=p relkind:char relnatts:int2 relchecks:int2 \
         relhasrules:bool=false relhastriggers:bool=false relhassubclass:bool=false \
         relrowsecurity:bool=false relforcerowsecurity:bool=false relispopulated:bool=true \
         relreplident:char relispartition:bool=false relacl:text[]=- reloptions:text[]=- \
         relpartbound:text=-"),
    filled("pg_collation", 3456, rows::collations,
        "oid:oid collname:name collnamespace:oid=11 collowner:oid=10"),
    filled("pg_constraint", 2606, rows::constraints,
        "oid:oid conname:name connamespace:oid=2200 contype:char condeferrable:bool=false \
         condeferred:bool=false convalidated:bool=true conrelid:oid contypid:oid=0 conindid:oid \
         conparentid:oid=0 confrelid:oid=0 conislocal:bool=true conkey:int2[] confkey:int2[]=- \
         conbin:text"),
    filled("pg_database", 1262, rows::databases,
        "oid:oid=5 datname:name datdba:oid=10 encoding:int4=6 datlocprovider:char=c \
         datistemplate:bool=false datallowconn:bool=true datconnlimit:int4=-1 \
         dattablespace:oid=1663 datcollate:text=C datctype:text=C daticulocale:text=- \
         datacl:text[]=-"),
    filled("pg_index", 2610, rows::indexes,
        "indexrelid:oid indrelid:oid indnatts:int2 indnkeyatts:int2 indisunique:bool=true \
         indnullsnotdistinct:bool=false indisprimary:bool=true indisexclusion:bool=false \
         indimmediate:bool=true indisclustered:bool=false indisvalid:bool=true \
         indisready:bool=true indislive:bool=true indisreplident:bool=false indkey:int2vector \
         indclass:oidvector indoption:int2vector indexprs:text=- indpred:text=-"),
    filled("pg_matviews", 12018, rows::materialized_views,
        "schemaname:name=public matviewname:name matviewowner:name tablespace:name=- \
         hasindexes:bool ispopulated:bool=true"),
    filled("pg_namespace", 2615, rows::schemas,
        "oid:oid nspname:name nspowner:oid=10 nspacl:text[]=-"),
    filled("pg_roles", 12000, rows::roles, "rolname:name rolcanlogin:bool=true oid:oid=10"),
    filled("pg_tables", 12013, rows::plain_tables,
        "schemaname:name=public tablename:name tableowner:name tablespace:name=- hasindexes:bool \
         hasrules:bool=false hastriggers:bool=false rowsecurity:bool=false"),
    filled("pg_tablespace", 1213, rows::tablespaces, "oid:oid=1663 spcname:name spcowner:oid=10"),
    filled("pg_type", 1247, rows::types,
        "oid:oid typname:name typnamespace:oid=11 typowner:oid=10 typlen:int2 typtype:char=b \
         typcategory:char typisdefined:bool=true typdelim:char=, typrelid:oid=0 typelem:oid \
         typarray:oid typinput:regproc typoutput:regproc typreceive:regproc typsend:regproc \
         typnotnull:bool=false typbasetype:oid=0 typtypmod:int4=-1 typndims:int4=0 \
         typcollation:oid typdefault:text=-"),
    filled("pg_views", 12008, rows::views, "schemaname:name=public viewname:name viewowner:name"),

    empty("pg_description", 2609, "objoid:oid classoid:oid objsubid:int4 description:text"),
    empty("pg_enum", 3501, "oid:oid enumtypid:oid enumsortorder:float4 enumlabel:name"),
    empty("pg_extension", 3079,
        "oid:oid extname:name extowner:oid extnamespace:oid extrelocatable:bool extversion:text"),
    empty("pg_inherits", 2611, "inhrelid:oid inhparent:oid inhseqno:int4 inhdetachpending:bool"),
    empty("pg_opclass", 2616,
        "oid:oid opcmethod:oid opcname:name opcnamespace:oid opcintype:oid opcdefault:bool"),
    empty("pg_policy", 3256,
        "oid:oid polname:name polrelid:oid polcmd:char polpermissive:bool polroles:oid[] \
         polqual:text polwithcheck:text"),
    empty("pg_publication", 6104,
        "oid:oid pubname:name pubowner:oid puballtables:bool pubinsert:bool pubupdate:bool \
         pubdelete:bool pubtruncate:bool pubviaroot:bool"),
    empty("pg_publication_namespace", 6237, "oid:oid pnpubid:oid pnnspid:oid"),
    empty("pg_publication_rel", 6106,
        "oid:oid prpubid:oid prrelid:oid prqual:text prattrs:int2vector"),
    empty("pg_range", 3541, "rngtypid:oid rngsubtype:oid rngmultitypid:oid rngcollation:oid"),
    empty("pg_sequence", 2224,
        "seqrelid:oid seqtypid:oid seqstart:int8 seqincrement:int8 seqmax:int8 seqmin:int8 \
         seqcache:int8 seqcycle:bool"),
    empty("pg_statistic_ext", 3381,
        "oid:oid stxrelid:oid stxname:name stxnamespace:oid stxowner:oid stxstattarget:int4 \
         stxkeys:int2vector stxkind:char[]"),

    filled("information_schema.columns", 13001, rows::standard_columns,
        "table_catalog:name table_schema:name=public table_name:name column_name:name \
         ordinal_position:int4 column_default:varchar is_nullable:varchar data_type:varchar \
         character_maximum_length:int4 character_octet_length:int4 numeric_precision:int4 \
         numeric_precision_radix:int4 numeric_scale:int4 datetime_precision:int4 \
         interval_type:varchar=- character_set_name:name=- collation_name:name=- \
         domain_schema:name=- domain_name:name=- udt_catalog:name udt_schema:name=pg_catalog \
         udt_name:name is_identity:varchar=NO identity_generation:varchar=- \
         is_generated:varchar=NEVER generation_expression:varchar=-"),
    filled("information_schema.key_column_usage", 13002, rows::standard_key_columns,
        "constraint_catalog:name constraint_schema:name=public constraint_name:name \
         table_catalog:name table_schema:name=public table_name:name column_name:name \
         ordinal_position:int4 position_in_unique_constraint:int4=-"),
    filled("information_schema.schemata", 13003, rows::standard_schemas,
        "catalog_name:name schema_name:name schema_owner:name default_character_set_name:name=-"),
    filled("information_schema.table_constraints", 13004, rows::standard_constraints,
        "constraint_catalog:name constraint_schema:name=public constraint_name:name \
         table_catalog:name table_schema:name=public table_name:name constraint_type:varchar \
         is_deferrable:varchar=NO initially_deferred:varchar=NO enforced:varchar=YES"),
    filled("information_schema.tables", 13005, rows::standard_tables,
        "table_catalog:name table_schema:name=public table_name:name table_type:varchar \
         is_insertable_into:varchar is_typed:varchar=NO"),
];
