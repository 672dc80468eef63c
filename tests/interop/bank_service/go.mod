module bank

go 1.27

require github.com/wellhead-io/wellhead/go v0.0.0

replace github.com/wellhead-io/wellhead/go => ../../../go
