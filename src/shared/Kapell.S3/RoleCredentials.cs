using System.Globalization;
using System.Net;
using System.Text.Json;
using System.Xml;
using System.Xml.Linq;
using Amazon.Runtime;

namespace Kapell.S3;

/// <summary>
/// The temporary credentials of the role that the user chose, renewed before they expire. The SDK's own providers read the process's
/// environment, while a server runs with the settings that a command saved earlier.
/// </summary>
/// <param name="connect">Creates the transport; its argument is false if no HTTP proxy may be used.</param>
internal sealed class RoleCredentials(S3Settings settings, Func<bool, HttpMessageHandler> connect, TimeProvider time) : AWSCredentials
{
    private static readonly TimeSpan RenewedBefore = TimeSpan.FromMinutes(5), AnswersWithin = TimeSpan.FromSeconds(20);
    private (ImmutableCredentials Keys, DateTimeOffset Expiry)? _current;

    private Uri Endpoint => new(settings[S3Settings.Endpoint]);

    public override ImmutableCredentials GetCredentials() => GetCredentialsAsync().GetAwaiter().GetResult();

    public override async Task<ImmutableCredentials> GetCredentialsAsync()
    {
        if (_current is { } current && current.Expiry - time.GetUtcNow() > RenewedBefore)
        {
            return current.Keys;
        }

        string role = settings[S3Settings.Role];
        using HttpClient http = new(connect(role == S3Settings.WebIdentity)) { Timeout = AnswersWithin };
        try
        {
            _current = role switch
            {
                S3Settings.WebIdentity => await AssumeAsync(http),
                S3Settings.Container => await FromContainerAsync(http),
                S3Settings.Instance => await FromInstanceAsync(http),
                _ => throw new IOException("this program does not know such a role"),
            };
            return _current.Value.Keys;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or HttpRequestException or OperationCanceledException
            or JsonException or XmlException or FormatException or InvalidOperationException)
        {
            throw new AmazonClientException($"{Endpoint.Authority} gives no credentials for the role \"{role}\": {e.Message}", e);
        }
    }

    /// <summary>Calls AssumeRoleWithWebIdentity of STS. The token's file is read each time, because its issuer rotates it.</summary>
    private async Task<(ImmutableCredentials, DateTimeOffset)> AssumeAsync(HttpClient http)
    {
        using FormUrlEncodedContent form = new(new Dictionary<string, string>
        {
            ["Action"] = "AssumeRoleWithWebIdentity",
            ["Version"] = "2011-06-15",
            ["RoleArn"] = settings[S3Settings.RoleArn],
            ["RoleSessionName"] = "kapell",
            ["WebIdentityToken"] = await TokenAsync(),
        });
        XElement answer = XElement.Parse(await AskAsync(http, HttpMethod.Post, Endpoint, null, form));
        return Parse(name => answer.Descendants().FirstOrDefault(e => e.Name.LocalName == name)?.Value, "SessionToken");
    }

    private async Task<(ImmutableCredentials, DateTimeOffset)> FromContainerAsync(HttpClient http)
    {
        // As in the SDKs, the token is sent unencrypted only to this machine, or to the agent of ECS or EKS.
        if (Endpoint is { Scheme: "http", IsLoopback: false, Host: not ("169.254.170.2" or "169.254.170.23" or "[fd00:ec2::23]") })
        {
            throw new IOException("an address outside this machine needs https");
        }

        string token = await TokenAsync();
        return ParseJson(await AskAsync(http, HttpMethod.Get, Endpoint, token.Length > 0 ? ("Authorization", token) : null));
    }

    /// <summary>Asks the instance metadata service, in version 2 of its protocol.</summary>
    private async Task<(ImmutableCredentials, DateTimeOffset)> FromInstanceAsync(HttpClient http)
    {
        (string, string) session = ("X-aws-ec2-metadata-token",
            await AskAsync(http, HttpMethod.Put, new Uri(Endpoint, "/latest/api/token"), ("X-aws-ec2-metadata-token-ttl-seconds", "60")));
        Uri roles = new(Endpoint, "/latest/meta-data/iam/security-credentials/");
        string name = (await AskAsync(http, HttpMethod.Get, roles, session)).Split('\n')[0].Trim();
        return ParseJson(await AskAsync(http, HttpMethod.Get, new Uri(roles, Uri.EscapeDataString(name)), session));
    }

    private async Task<string> TokenAsync() =>
        settings[S3Settings.TokenFile] is { Length: > 0 } file ? (await File.ReadAllTextAsync(file)).Trim() : settings[S3Settings.Token];

    private static async Task<string> AskAsync(HttpClient http, HttpMethod method, Uri url, (string Name, string Value)? header,
        HttpContent? body = null)
    {
        using HttpRequestMessage request = new(method, url) { Content = body };
        if (header is var (name, value))
        {
            request.Headers.TryAddWithoutValidation(name, value);
        }

        using HttpResponseMessage answer = await http.SendAsync(request);
        string text = await answer.Content.ReadAsStringAsync();
        if (answer.StatusCode != HttpStatusCode.OK)
        {
            throw new IOException($"it answers {(int)answer.StatusCode}: {text[..Math.Min(text.Length, 400)]}");
        }

        return text;
    }

    private static (ImmutableCredentials, DateTimeOffset) ParseJson(string text)
    {
        using JsonDocument json = JsonDocument.Parse(text);
        return Parse(name => json.RootElement.TryGetProperty(name, out JsonElement value) ? value.GetString() : null, "Token");
    }

    private static (ImmutableCredentials, DateTimeOffset) Parse(Func<string, string?> field, string tokenName)
    {
        string Required(string name) => field(name) is { Length: > 0 } value ? value : throw new IOException($"its answer lacks {name}");
        return (new ImmutableCredentials(Required("AccessKeyId"), Required("SecretAccessKey"), Required(tokenName)),
            DateTimeOffset.Parse(Required("Expiration"), CultureInfo.InvariantCulture));
    }
}
