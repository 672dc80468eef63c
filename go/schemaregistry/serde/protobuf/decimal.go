package protobuf

import (
	"fmt"
	"math/big"

	"github.com/wellhead-io/wellhead/go/schemaregistry/confluent/types"
)

// scaleMax limits the absolute value of a scale.
const scaleMax = 10_000

// BigRatToDecimal converts value to the given scale, rounding toward negative infinity.
func BigRatToDecimal(value *big.Rat, scale int32) (*types.Decimal, error) {
	if value == nil {
		return nil, nil
	}
	power, err := powerOf(scale)
	if err != nil {
		return nil, err
	}
	units := new(big.Rat).SetInt(power)
	if scale < 0 {
		units.Inv(units)
	}
	units.Mul(units, value)
	whole := new(big.Int).Div(units.Num(), units.Denom())
	return &types.Decimal{Value: complement(whole), Scale: scale}, nil
}

// DecimalToBigRat converts a decimal to a rational number.
func DecimalToBigRat(value *types.Decimal) (*big.Rat, error) {
	if value == nil {
		return nil, nil
	}
	power, err := powerOf(value.Scale)
	if err != nil {
		return nil, err
	}
	whole := new(big.Int).SetBytes(value.Value)
	if len(value.Value) > 0 && value.Value[0] >= 0x80 {
		whole.Sub(whole, new(big.Int).Lsh(big.NewInt(1), uint(len(value.Value))*8))
	}
	if value.Scale < 0 {
		return new(big.Rat).SetInt(whole.Mul(whole, power)), nil
	}
	return new(big.Rat).SetFrac(whole, power), nil
}

// powerOf returns ten to the power of a scale, whatever its sign.
func powerOf(scale int32) (*big.Int, error) {
	if scale > scaleMax || scale < -scaleMax {
		return nil, fmt.Errorf("the decimal scale %d exceeds the limit of %d", scale, scaleMax)
	}
	digits := big.NewInt(int64(max(scale, -scale)))
	return digits.Exp(big.NewInt(10), digits, nil), nil
}

// complement returns the two's complement with as few bytes as keep the sign.
func complement(whole *big.Int) []byte {
	size := whole.BitLen()/8 + 1
	if whole.Sign() < 0 {
		whole = new(big.Int).Add(whole, new(big.Int).Lsh(big.NewInt(1), uint(size)*8))
	}
	return whole.FillBytes(make([]byte, size))
}
