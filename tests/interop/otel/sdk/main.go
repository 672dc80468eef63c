// Command sdk exports a span, a log record and two metrics to the OTLP endpoint in its argument.
package main

import (
	"context"
	"errors"
	"os"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploghttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/log"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	"go.opentelemetry.io/otel/sdk/trace"
)

func main() {
	ctx, url := context.Background(), os.Args[1]
	otel.SetErrorHandler(otel.ErrorHandlerFunc(check))
	shop := resource.NewSchemaless(attribute.String("service.name", "shop"))

	spans := must(otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(url+"/v1/traces"),
		otlptracehttp.WithCompression(otlptracehttp.GzipCompression)))
	logs := must(otlploghttp.New(ctx, otlploghttp.WithEndpointURL(url+"/v1/logs")))
	metrics := must(otlpmetrichttp.New(ctx, otlpmetrichttp.WithEndpointURL(url+"/v1/metrics")))
	tracers := trace.NewTracerProvider(trace.WithResource(shop), trace.WithBatcher(spans))
	loggers := sdklog.NewLoggerProvider(sdklog.WithResource(shop),
		sdklog.WithProcessor(sdklog.NewBatchProcessor(logs)))
	meters := metric.NewMeterProvider(metric.WithResource(shop),
		metric.WithReader(metric.NewPeriodicReader(metrics)))

	inSpan, span := tracers.Tracer("test").Start(ctx, "pay")
	var record log.Record
	record.SetBody(attribute.StringValue("declined"))
	record.AddAttributes(attribute.Int64("order.id", 1<<53+1))
	loggers.Logger("test").Emit(inSpan, record)
	must(meters.Meter("test").Int64Counter("orders")).Add(inSpan, 3)
	must(meters.Meter("test").Float64Histogram("latency")).Record(inSpan, 7.5)
	span.End()
	check(errors.Join(tracers.Shutdown(ctx), loggers.Shutdown(ctx), meters.Shutdown(ctx)))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
