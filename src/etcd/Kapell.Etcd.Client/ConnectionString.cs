using System.Data.Common;
using Kapell.Base;

namespace Kapell.Etcd.Client;

/// <summary>Reads connection strings into <see cref="EtcdClientOptions"/>. Quoting is that of ADO.NET.</summary>
internal static class ConnectionString
{
    private const string Known = "Endpoints, User, Password, CaFile, CertFile, KeyFile, DialTimeout, CallTimeout, FollowMembers and "
        + "WaitForReady";

    public static EtcdClientOptions Parse(string text)
    {
        DbConnectionStringBuilder settings = [];
        try
        {
            settings.ConnectionString = text.Split(';')[0].Contains('=') ? text : "Endpoints=" + text;
        }
        catch (ArgumentException e)
        {
            throw Wrong("it is not NAME=VALUE;NAME=VALUE; put a value that contains ; in double quotes", e);
        }

        EtcdClientOptions options = new() { Endpoints = [], WaitForReady = true };
        foreach (string name in settings.Keys)
        {
            string value = (string)settings[name];
            options = name.ToLowerInvariant() switch
            {
                "endpoints" => options with
                {
                    Endpoints = [.. value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries).Select(Url)],
                },
                "user" => options with { User = value },
                "password" => options with { Password = value },
                "cafile" => options with { CaFile = value },
                "certfile" => options with { CertFile = value },
                "keyfile" => options with { KeyFile = value },
                "dialtimeout" => options with { DialTimeout = Duration(name, value) },
                "calltimeout" => options with { CallTimeout = Duration(name, value) },
                "followmembers" => options with { FollowMembers = Switch(name, value) },
                "waitforready" => options with { WaitForReady = Switch(name, value) },
                _ => throw Wrong($"the setting \"{name}\" is unknown; there are {Known}"),
            };
        }

        return Contradiction(options) is { } reason ? throw Wrong(reason) : options;
    }

    private static string? Contradiction(EtcdClientOptions options) =>
        options.Endpoints.Count == 0 ? "it names no endpoint; write Endpoints=http://127.0.0.1:2379"
        : options.Password.Length > 0 && options.User.Length == 0 ? "Password needs a User"
        : (options.CertFile.Length > 0) != (options.KeyFile.Length > 0) ? "CertFile and KeyFile need each other"
        : options.CaFile.Length + options.CertFile.Length > 0
            && options.Endpoints.Any(static e => !e.StartsWith("https://", StringComparison.OrdinalIgnoreCase))
            ? "CaFile and CertFile need endpoints that begin with https://"
        : null;

    private static string Url(string endpoint)
    {
        string url = endpoint.Contains("://", StringComparison.Ordinal) ? endpoint : "http://" + endpoint;
        return endpoint.Contains('@') ? throw Wrong("an endpoint contains credentials; write them as User=...;Password=...")
            : Uri.TryCreate(url, UriKind.Absolute, out Uri? uri) && uri is { Scheme: "http" or "https", PathAndQuery: "/" } ? url
            : throw Wrong($"the endpoint \"{endpoint}\" is not http://HOST:PORT or https://HOST:PORT");
    }

    private static bool Switch(string name, string value) =>
        bool.TryParse(value, out bool on) ? on : throw Wrong($"{name} is \"{value}\"; write true or false");

    private static TimeSpan Duration(string name, string value)
    {
        string reason = $"{name} is \"{value}\"; write a positive duration of at most 24h, such as 5s or 500ms";
        TimeSpan duration;
        try
        {
            duration = GoDuration.Parse(value);
        }
        catch (FormatException e)
        {
            throw Wrong(reason, e);
        }

        return duration > TimeSpan.Zero && duration <= TimeSpan.FromDays(1) ? duration : throw Wrong(reason);
    }

    private static FormatException Wrong(string reason, Exception? inner = null) =>
        new("the etcd connection string is refused: " + reason, inner);
}
