//go:build cgo

package cabi

import (
	"fmt"
	"math/big"
	"strings"
)

// Decimals are 128-bit little-endian integers in Arrow, and strings in Go to preserve every digit.

// IsDecimal reports whether ty is a decimal type.
func IsDecimal(ty string) bool { return strings.HasPrefix(ty, "decimal(") }

func decimalDigits(ty string) (precision, scale int) {
	if n, _ := fmt.Sscanf(ty, "decimal(%d,%d)", &precision, &scale); n != 2 {
		return 0, 0
	}
	return precision, scale
}

var twoPow128 = new(big.Int).Lsh(big.NewInt(1), 128)

func decimalText(units [16]byte, scale int) string {
	var high [16]byte
	for i, b := range units {
		high[15-i] = b
	}
	n := new(big.Int).SetBytes(high[:])
	if high[0]&0x80 != 0 {
		n.Sub(n, twoPow128)
	}
	digits := new(big.Int).Abs(n).String()
	if scale > 0 {
		if missing := scale + 1 - len(digits); missing > 0 {
			digits = strings.Repeat("0", missing) + digits
		}
		digits = digits[:len(digits)-scale] + "." + digits[len(digits)-scale:]
	}
	if n.Sign() < 0 {
		return "-" + digits
	}
	return digits
}

func decimalUnits(text string, precision, scale int) (units [16]byte, err error) {
	r, ok := new(big.Rat).SetString(text)
	if !ok || strings.Contains(text, "/") {
		return units, fmt.Errorf("%q is not a number", text)
	}
	r.Mul(r, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)))
	if !r.IsInt() || len(new(big.Int).Abs(r.Num()).String()) > precision {
		return units, fmt.Errorf("%s does not fit decimal(%d,%d)", text, precision, scale)
	}
	n := new(big.Int).Set(r.Num())
	if n.Sign() < 0 {
		n.Add(n, twoPow128)
	}
	high := n.FillBytes(make([]byte, 16))
	for i, b := range high {
		units[15-i] = b
	}
	return units, nil
}

// CheckDecimals returns an error for the first non-null value that does not fit the type.
func CheckDecimals(ty string, values []string, valid []bool) error {
	precision, scale := decimalDigits(ty)
	if precision == 0 {
		return fmt.Errorf("%s is not a decimal type", ty)
	}
	for i, text := range values {
		if valid != nil && !valid[i] {
			continue
		}
		if _, err := decimalUnits(text, precision, scale); err != nil {
			return fmt.Errorf("row %d: %w", i, err)
		}
	}
	return nil
}
