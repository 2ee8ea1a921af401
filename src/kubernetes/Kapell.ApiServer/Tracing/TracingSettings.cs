using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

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
        SettingsDocument document = ConfigurationFile.Parse(path, content, "TracingConfiguration");
        JsonObject file = document.Read(SettingsShape.Of($"{{apiVersion: string, kind: string, endpoint: string, {Rate}: int}}"));
        long rate = file.Long(Rate);
        if (rate is < 0 or > Million)
        {
            throw document.Wrong(Rate, $"must be a number from 0 to {Million}");
        }

        string endpoint = file["endpoint"].AsText() ?? "localhost:4317";
        string address = endpoint.StartsWith("dns:///", StringComparison.Ordinal) ? endpoint["dns:///".Length..] : endpoint;
        return ushort.TryParse(address.AsSpan(address.LastIndexOf(':') + 1), NumberStyles.None, CultureInfo.InvariantCulture, out _)
            && Uri.TryCreate("http://" + address, UriKind.Absolute, out Uri? collector) && collector.PathAndQuery == "/"
            ? new TracingSettings(collector, rate)
            : throw document.Wrong("endpoint", $"\"{endpoint}\" is not HOST:PORT of a collector");
    }
}
