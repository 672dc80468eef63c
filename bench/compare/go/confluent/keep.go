//go:build keep

// Package main is wellhead/main.go with a different import (see common.py). This file keeps that
// dependency in go.mod.
package main

import _ "github.com/confluentinc/confluent-kafka-go/v2/kafka"
