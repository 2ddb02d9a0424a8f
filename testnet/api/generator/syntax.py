"""Writes rustdoc's types and bounds as an outside program would."""

from dataclasses import dataclass, replace

from exports import Exports
from foreign import public_path
from generics import Generics
from rustdoc import Crate, Json, UnsupportedError, tagged


class UnnameableError(Exception):
    """A signature mentions a type or trait that has no public path."""


@dataclass(frozen=True)
class Syntax:
    exports: Exports
    crate: Crate
    self_type: str = "Self"
    # The lifetime to write where the source elides one.
    elided: str = "'_"

    def type(self, value: Json) -> str:
        kind, body = tagged(value)
        match kind:
            case "primitive":
                return "!" if body == "never" else str(body)
            case "generic":
                return self.self_type if body == "Self" else str(body)
            case "resolved_path":
                return self.path(body)
            case "tuple":
                return f"({', '.join(map(self.type, body))}{',' if len(body) == 1 else ''})"
            case "slice":
                return f"[{self.type(body)}]"
            case "array":
                return f"[{self.type(body['type'])}; {body['len']}]"
            case "borrowed_ref":
                return self._reference(body)
            case "impl_trait":
                return f"impl {self.bounds(body)}"
            case "dyn_trait":
                lifetimes = [self._lifetime(body["lifetime"])] if body["lifetime"] else []
                return "dyn " + " + ".join([*map(self._trait, body["traits"]), *lifetimes])
            case "qualified_path":
                owner = self.type(body["self_type"])
                return f"<{owner} as {self.path(body['trait'])}>::{body['name']}{self._arguments(body['args'])}"
            case "function_pointer":
                inputs = [argument for _, argument in body["sig"]["inputs"]]
                return f"{self._binder(body)}fn{self._call(inputs, body['sig']['output'])}"
        raise UnsupportedError(f"cannot write a type of kind {kind}")

    def output(self, value: Json) -> str:
        return f" -> {self.type(value)}" if value else ""

    def path(self, path: Json) -> str:
        item = self.exports.workspace.resolve(self.crate, path["id"])
        if item is not None and item in self.exports.canonical:
            return self.exports.canonical[item] + self._arguments(path["args"])
        definition = self.crate.definitions[path["id"]].path
        if definition.partition("::")[0] in self.exports.workspace.crates:
            raise UnnameableError(f"{definition} has no public path")
        return public_path(definition) + self._arguments(path["args"])

    def bounds(self, bounds: Json) -> str:
        return " + ".join(map(self._bound, bounds))

    def generics(self, generics: Json) -> Generics:
        """Moves all bounds into the `where` clause, so that the generics of several items can be added."""
        result = Generics()
        for parameter in generics["params"]:
            name = parameter["name"]
            kind, body = tagged(parameter["kind"])
            if kind == "lifetime":
                result += Generics((name,), predicates=tuple(f"{name}: {other}" for other in body["outlives"]))
            elif kind != "type":
                raise UnsupportedError(f"cannot write the {kind} parameter {name}")
            elif not body["is_synthetic"]:
                result += Generics(types=(name,)) + self.predicates(name, body["bounds"])
        for kind, body in map(tagged, generics["where_predicates"]):
            if kind != "bound_predicate":
                raise UnsupportedError(f"cannot write a {kind}")
            result += self.predicates(self._binder(body) + self.type(body["type"]), body["bounds"])
        return result

    def predicates(self, subject: str, bounds: Json) -> Generics:
        return Generics(predicates=tuple(f"{subject}: {self._bound(bound)}" for bound in bounds))

    def _lifetime(self, name: str | None) -> str:
        return name if name and name != "'_" else self.elided

    def _reference(self, reference: Json) -> str:
        lifetime = self._lifetime(reference["lifetime"])
        prefix = "&" if lifetime == "'_" else f"&{lifetime} "
        target = self.type(reference["type"])
        if target.startswith(("dyn ", "impl ")) and " + " in target:
            target = f"({target})"
        return f"{prefix}{'mut ' if reference['is_mutable'] else ''}{target}"

    def _binder(self, owner: Json) -> str:
        names = [parameter["name"] for parameter in owner["generic_params"]]
        return f"for<{', '.join(names)}> " if names else ""

    def _trait(self, bound: Json) -> str:
        return self._binder(bound) + self.path(bound["trait"])

    def _bound(self, bound: Json) -> str:
        kind, body = tagged(bound)
        if kind == "outlives":
            return self._lifetime(body)
        if kind == "use":
            names = [name for _, name in map(tagged, body)]
            return f"use<{', '.join(self.self_type if name == 'Self' else self._lifetime(name) for name in names)}>"
        return ("?" if body["modifier"] == "maybe" else "") + self._trait(body)

    def _call(self, inputs: Json, output: Json) -> str:
        # A function type has its own scope for elided lifetimes.
        inner = replace(self, elided="'_")
        return f"({', '.join(map(inner.type, inputs))}){inner.output(output)}"

    def _arguments(self, arguments: Json) -> str:
        if arguments is None:
            return ""
        kind, body = tagged(arguments)
        if kind == "parenthesized":
            return self._call(body["inputs"], body["output"])
        parts = [*map(self._argument, body["args"]), *map(self._constraint, body["constraints"])]
        return f"<{', '.join(parts)}>" if parts else ""

    def _argument(self, argument: Json) -> str:
        kind, body = tagged(argument)
        if kind == "const":
            return str(body["expr"])
        return self._lifetime(body) if kind == "lifetime" else self.type(body)

    def _constraint(self, constraint: Json) -> str:
        kind, body = tagged(constraint["binding"])
        name = constraint["name"]
        return f"{name} = {self.type(body['type'])}" if kind == "equality" else f"{name}: {self.bounds(body)}"
