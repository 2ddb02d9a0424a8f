"""Represents generic parameters, and wraps a check in a function that declares them."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Generics:
    lifetimes: tuple[str, ...] = ()
    types: tuple[str, ...] = ()
    predicates: tuple[str, ...] = ()

    def __add__(self, other: "Generics") -> "Generics":
        return Generics(
            tuple(dict.fromkeys(self.lifetimes + other.lifetimes)),
            tuple(dict.fromkeys(self.types + other.types)),
            tuple(dict.fromkeys(self.predicates + other.predicates)),
        )

    @property
    def parameters(self) -> str:
        names = self.lifetimes + self.types
        return f"<{', '.join(names)}>" if names else ""

    @property
    def where(self) -> str:
        return f" where {', '.join(self.predicates)}" if self.predicates else ""

    def check(self, inputs: str, body: str, output: str = "", qualifiers: str = "") -> str:
        """Returns a function in an anonymous constant, where it needs no unique name."""
        return f"const _: () = {{ {qualifiers}fn f{self.parameters}({inputs}){output}{self.where} {{ {body} }} }};"

    def check_bounds(self, subject: str, bounds: str) -> str:
        """Returns a check that the type `subject` satisfies `bounds`."""
        inner = self + Generics(types=(f"X: ?Sized + {bounds}",))
        arguments = ", ".join([*self.types, subject])
        # A parameter of the type brings its implied bounds, such as `T: 'a`, into scope.
        inputs = f"_: &{subject}" if self.lifetimes else ""
        return self.check(inputs, f"fn g{inner.parameters}(){inner.where} {{}} g::<{arguments}>()")
