namespace Kapell.Etcd.Rpc.Tracing;

/// <summary>The settings for exporting OpenTelemetry traces.</summary>
/// <remarks>etcd: server/embed/config_tracing.go</remarks>
/// <param name="Address">The collector's address (OTLP over gRPC, without TLS).</param>
/// <param name="InstanceId">The service instance ID that identifies this member; empty for none.</param>
/// <param name="SamplingPerMillion">The sampling rate, 0 to 1,000,000, for traces without a parent's sampling decision.</param>
public sealed record TracingOptions(Uri Address, string ServiceName, string InstanceId, long SamplingPerMillion);
