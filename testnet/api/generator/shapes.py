"""Checks the fields of structs, the variants of enums and the targets of aliases."""

from dataclasses import replace

from report import Report
from rustdoc import Item, tagged
from syntax import Syntax

NO_FIELDS = " => {}"


def check_type(report: Report, syntax: Syntax, path: str, item: Item) -> None:
    generics = syntax.generics(item.body["generics"])
    syntax = replace(syntax, self_type=path + generics.parameters)
    value = f"v: &{syntax.self_type}"
    if any(parameter["kind"].get("type", {}).get("default") for parameter in item.body["generics"]["params"]):
        report.omissions.add(f"the defaults of the parameters of {path}")
    canonical = syntax.exports.canonical[item]
    if path != canonical:
        report.add(generics.check(value, f"is::<{canonical}{generics.parameters}>(v)"))

    if item.kind == "type_alias":
        report.add(generics.check(value, f"is::<{syntax.type(item.body['type'])}>(v)"))
    elif item.kind == "struct":
        # A type alias does not carry the constructor of a tuple or unit struct, so each path to one is checked.
        if path == canonical or tagged(item.body["kind"])[0] != "plain":
            report.add(generics.check(value, f"match v {{ {_arm(report, syntax, path, item)} }}"))
    elif path == canonical:
        variants = {f"{path}::{variant.name}": variant for variant in item.children("variants")}
        arms = [_arm(report, syntax, *variant) for variant in variants.items() if syntax.exports.offers(*variant)]
        if not item.is_exhaustive or len(arms) < len(variants):
            arms.append("_ => {}")
        # Variants without fields share one arm.
        units = " | ".join(arm.removesuffix(NO_FIELDS) for arm in arms if arm.endswith(NO_FIELDS))
        lines = "".join(f"\n    {arm}" for arm in arms if not arm.endswith(NO_FIELDS))
        if units:
            lines += ("\n    " if lines else " ") + units + NO_FIELDS
        report.add(generics.check(value, f"match v {{{lines} }}" if arms else "match *v {}"))


def _arm(report: Report, syntax: Syntax, path: str, item: Item) -> str:
    """Returns a match arm for a struct or variant, with the strictest pattern that the release accepts."""
    kind, body = tagged(item.body["kind"])
    if body is None:
        return f"{path} => {{}}" if item.is_exhaustive else f"{path} {{ .. }} => {{}}"
    field_ids = body if kind == "tuple" else body["fields"]
    has_private_fields = None in body if kind == "tuple" else body["has_stripped_fields"]

    bindings: dict[str, str] = {}
    assertions = ""
    for field in (item.crate.items[field_id] for field_id in field_ids if field_id is not None):
        if not syntax.exports.offers(f"{path}::{field.name}", field):
            has_private_fields = True
            continue
        bindings[field.name] = "_"
        with report.unless_unnameable(f"the type of {path}.{field.name}"):
            variable = f"f{field.name}" if kind == "tuple" else field.name
            assertions += f"is::<{syntax.type(field.body)}>({variable}); "
            bindings[field.name] = variable

    fields = [name if name == variable else f"{name}: {variable}" for name, variable in bindings.items()]
    if has_private_fields or not item.is_exhaustive:
        fields.append("..")
    elif kind == "tuple":
        return f"{path}({', '.join(bindings.values())}) => {{ {assertions}}}"
    return f"{path} {{ {', '.join(fields)} }} => {{ {assertions}}}"
