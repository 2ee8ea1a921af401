using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Tracing;

/// <summary>A TracingConfiguration, the file of <c>--tracing-config-file</c>.</summary>
/// <param name="Collector">The OTLP collector, reached over gRPC without TLS.</param>
/// <param name="SamplingPerMillion">The sampling rate for requests without a trusted parent span.</param>
internal sealed record TracingSettings(Uri Collector, long SamplingPerMillion)
{
    public const long Million = 1_000_000;
    private const string Rate = "samplingRatePerMillion";

    /// <exception cref="FormatException">The file is invalid; the message names the field.</exception>
    public static TracingSettings Parse(string path, ReadOnlySpan<byte> content)
    {
        JsonObject file = ConfigurationFile.Parse(path, content, "TracingConfiguration", "v1", "v1beta1", "v1alpha1");
        if (file.Select(static f => f.Key).Except(["apiVersion", "kind", "endpoint", Rate]).FirstOrDefault() is { } unknown)
        {
            throw new FormatException($"{path}: {unknown}: unknown field; there are endpoint and {Rate}");
        }

        long rate = file[Rate] is not { } given ? 0 : given.AsLong() is >= 0 and <= Million and long number ? number
            : throw new FormatException($"{path}: {Rate}: must be a number from 0 to {Million}");
        string endpoint = file["endpoint"]?.ToString() ?? "localhost:4317";
        string address = endpoint.StartsWith("dns:///", StringComparison.Ordinal) ? endpoint["dns:///".Length..] : endpoint;
        return ushort.TryParse(address.AsSpan(address.LastIndexOf(':') + 1), NumberStyles.None, CultureInfo.InvariantCulture, out _)
            && Uri.TryCreate("http://" + address, UriKind.Absolute, out Uri? collector) && collector.PathAndQuery == "/"
            ? new TracingSettings(collector, rate)
            : throw new FormatException($"{path}: endpoint: \"{endpoint}\" is not HOST:PORT of a collector");
    }
}
