"""Python's `Decimal` to the message confluent.type.Decimal and back. No digit is ever rounded."""

from decimal import Decimal
from typing import Any, Optional

__all__ = ["from_proto_decimal", "to_proto_decimal", "unscaled_to_bytes"]


def from_proto_decimal(msg: Any) -> Decimal:
    sign, digits, _ = Decimal(int.from_bytes(msg.value, "big", signed=True)).as_tuple()
    return Decimal((sign, digits, -msg.scale))


def to_proto_decimal(d: Decimal) -> Any:
    """Converts a Decimal, keeping its scale."""
    return scaled(d, None)


def unscaled_to_bytes(unscaled: int) -> bytes:
    """Encodes an integer as minimal big-endian two's complement."""
    return unscaled.to_bytes(max(unscaled, ~unscaled).bit_length() // 8 + 1, "big", signed=True)


def scaled(value: Decimal, scale: Optional[int]) -> Any:
    # Not before: Protobuf has one such file for all libraries, and the first to name it decides.
    from . import decimal_pb2

    sign, digits, exponent = value.as_tuple()
    if not isinstance(exponent, int):
        raise ValueError(f"{value} is non-finite and cannot be encoded")
    scale = -exponent if scale is None else scale
    exact = Decimal((sign, digits, exponent + scale))
    if exact != exact.to_integral_value():
        raise ValueError(
            f"Scale provided does not match the decimal: {value} has more than {scale} digits "
            "after the point"
        )
    precision = exact.adjusted() + 1 if exact else 1
    unscaled = unscaled_to_bytes(int(exact))
    return decimal_pb2.Decimal(value=unscaled, precision=precision, scale=scale)
