// Package shop is what gogen-avro makes of line.avsc, as a program has it.
package shop

//go:generate go run github.com/actgardner/gogen-avro/v10/cmd/gogen-avro -package shop . line.avsc
