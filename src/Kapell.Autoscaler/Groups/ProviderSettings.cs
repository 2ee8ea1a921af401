using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Autoscaler.Groups;

/// <summary>The --cloud-config file, in the format of upstream's externalgrpc provider.</summary>
/// <param name="Address"><c>host:port</c>, or <c>unix:///PATH</c>.</param>
/// <param name="Certificate">The client certificate; null for a connection without TLS.</param>
/// <param name="Authorities">The CAs that verify the provider's certificate.</param>
/// <param name="Timeout">The timeout of one gRPC call.</param>
internal sealed record ProviderSettings(string Address, X509Certificate2? Certificate, X509Certificate2Collection? Authorities,
    TimeSpan Timeout)
{
    public const string UnixScheme = "unix://";
    private static readonly string[] Known = ["address", "key", "cert", "cacert", "grpc_timeout"];
    private static readonly TimeSpan TimeoutUsual = TimeSpan.FromSeconds(5);

    /// <exception cref="FlagException">The file is unreadable or invalid.</exception>
    public static ProviderSettings Read(string path)
    {
        JsonObject file = Parse(path);
        if (file.Select(static p => p.Key).FirstOrDefault(n => !Known.Contains(n)) is { } unknown)
        {
            throw Wrong(path, $"there is no setting \"{unknown}\"; it has {string.Join(", ", Known)}");
        }

        string address = file.Text("address"), cert = file.Text("cert"), timeout = file.Text("grpc_timeout");
        if (!address.StartsWith(UnixScheme + "/", StringComparison.Ordinal) && !Uri.TryCreate("http://" + address, UriKind.Absolute, out _))
        {
            throw Wrong(path, $"address \"{address}\" must be host:port or {UnixScheme}/PATH");
        }

        try
        {
            TimeSpan patience = timeout.Length > 0 ? GoDuration.Parse(timeout) : TimeoutUsual;
            if (cert.Length == 0)
            {
                return new ProviderSettings(address, null, null, patience);
            }

            X509Certificate2Collection authorities = [];
            authorities.ImportFromPemFile(file.Text("cacert"));
            return new ProviderSettings(address, X509Certificate2.CreateFromPemFile(cert, file.Text("key")), authorities, patience);
        }
        catch (Exception e) when (e is FormatException or CryptographicException or IOException or UnauthorizedAccessException
            or ArgumentException)
        {
            throw Wrong(path, e.Message);
        }
    }

    private static JsonObject Parse(string path)
    {
        try
        {
            return YamlToJson.Convert(File.ReadAllBytes(path), out _) as JsonObject ?? throw Wrong(path, "it holds no settings");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or StatusException)
        {
            throw Wrong(path, e.Message);
        }
    }

    private static FlagException Wrong(string path, string what) => new($"--cloud-config {path}: {what}");
}
