using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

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
    private static readonly TimeSpan TimeoutUsual = TimeSpan.FromSeconds(5);

    /// <exception cref="FlagException">The file is unreadable or invalid.</exception>
    public static ProviderSettings Read(string path)
    {
        JsonObject file = Parse(path);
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
            SettingsDocument document = SettingsDocument.Load(path, File.OpenRead);
            JsonObject file = document.Read(
                SettingsShape.Of("{address: string, key: string, cert: string, cacert: string, grpc_timeout: duration}"));
            if (file.Text("cert").Length == 0 && file.Text("key").Length + file.Text("cacert").Length > 0)
            {
                throw document.Wrong("cert", "is required with key or cacert: without it the connection has no TLS");
            }

            return file;
        }
        catch (FormatException e)
        {
            throw new FlagException("--cloud-config " + e.Message);
        }
    }

    private static FlagException Wrong(string path, string what) => new($"--cloud-config {path}: {what}");
}
