using System.Globalization;
using Kapell.Base;
using Kapell.Etcd.Rpc.Tracing;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The flags of distributed tracing, with their names before 3.6.</summary>
internal sealed class TracingFlags
{
    private const long SamplingMax = 1_000_000;

    private readonly FlagValue<bool> _enabled;
    private readonly FlagValue<string> _address;
    private readonly FlagValue<string> _service;
    private readonly FlagValue<string> _instance;
    private readonly FlagValue<long> _sampling;

    public TracingFlags(FlagSet flags)
    {
        _enabled = flags.Bool("enable-distributed-tracing", false, "Export a span for each call to an OpenTelemetry collector (OTLP).");
        _address = flags.String("distributed-tracing-address", "localhost:4317",
            "Address of the collector (if --enable-distributed-tracing is set).");
        _service = flags.String("distributed-tracing-service-name", "etcd",
            "Service name in exported spans. Must be the same for all members of a cluster.");
        _instance = flags.String("distributed-tracing-instance-id", "",
            "Service instance ID in exported spans. Must be unique per member; empty for none.");
        _sampling = flags.Long("distributed-tracing-sampling-rate", 0,
            "Number of traces to start per million calls; traces that clients started are continued.");
        foreach (string name in new[] { "enable-distributed-tracing", "distributed-tracing-address", "distributed-tracing-service-name",
            "distributed-tracing-instance-id", "distributed-tracing-sampling-rate" })
        {
            flags.Alias("experimental-" + name, name);
        }
    }

    /// <summary>The tracing options; null if tracing is disabled.</summary>
    /// <exception cref="FlagException">The sampling rate or the address is invalid.</exception>
    public TracingOptions? Value
    {
        get
        {
            if (!_enabled.Value)
            {
                return null;
            }

            // etcd: server/embed/config_tracing.go validateTracingConfig
            string? wrong = _sampling.Value < 0 ? "tracing sampling rate must be positive"
                : _sampling.Value > SamplingMax ? $"tracing sampling rate must be less than {SamplingMax}"
                : null;
            if (wrong is not null)
            {
                throw new FlagException("distributed tracing configuration is not valid: " + wrong);
            }

            bool hasPort = ushort.TryParse(_address.Value.AsSpan(_address.Value.LastIndexOf(':') + 1), NumberStyles.None,
                CultureInfo.InvariantCulture, out _);
            return hasPort && Uri.TryCreate("http://" + _address.Value, UriKind.Absolute, out Uri? address) && address.PathAndQuery == "/"
                ? new TracingOptions(address, _service.Value, _instance.Value, _sampling.Value)
                : throw new FlagException($"--distributed-tracing-address: \"{_address.Value}\" is not host:port");
        }
    }
}
