using System.Text.RegularExpressions;
using Kapell.Storage.Backups;

namespace Kapell.S3;

/// <summary>A bucket's URL, credentials and Object Lock. The keys are those of the file in which a server saves them.</summary>
internal sealed partial class S3Settings(IReadOnlyDictionary<string, string> values)
{
    public const string KeyId = "keyId", Secret = "secret", SessionToken = "sessionToken", Role = "role", RoleArn = "roleArn",
        TokenFile = "tokenFile", Token = "token", Endpoint = "endpoint", LockDays = "lockDays", LockMode = "lockMode";

    public const string WebIdentity = "web-identity", Container = "container", Instance = "instance";
    public const string RoleVariable = "KAPELL_S3_ROLE", AddressingVariable = "KAPELL_S3_ADDRESSING";
    private const string RegionKey = "region", Addressing = "addressing", Virtual = "virtual";

    /// <summary>A setting's value; empty if it is not set.</summary>
    public string this[string key] => values.GetValueOrDefault(key, "");

    public string Region => this[RegionKey];

    public static bool IsPlace(Uri place) => place.Scheme is "https" or "http";

    /// <summary>Collects the settings from the variables that AWS defines. Only <see cref="RoleVariable"/> turns a role on.</summary>
    /// <param name="environment">Reads a variable.</param>
    /// <exception cref="InvalidDataException">A variable is missing or wrong, or the URL names no bucket.</exception>
    public static Dictionary<string, string> Collect(Uri place, Func<string, string?> environment)
    {
        string? Variable(string name) => environment(name) is { Length: > 0 } value ? value : null;
        string Required(string name) => Variable(name) ?? throw new InvalidDataException($"{name} is not set");
        Match amazon = AmazonHost().Match(place.Host);
        string region = Variable("AWS_REGION") ?? (amazon.Groups["region"] is { Success: true } named ? named.Value : "us-east-1");
        Dictionary<string, string?> found = Variable(RoleVariable) switch
        {
            null => new()
            {
                [KeyId] = Required("AWS_ACCESS_KEY_ID"),
                [Secret] = Required("AWS_SECRET_ACCESS_KEY"),
                [SessionToken] = Variable("AWS_SESSION_TOKEN"),
            },
            WebIdentity => new()
            {
                [RoleArn] = Required("AWS_ROLE_ARN"),
                [TokenFile] = Path.GetFullPath(Required("AWS_WEB_IDENTITY_TOKEN_FILE")),
                [Endpoint] = Variable("AWS_ENDPOINT_URL_STS") ?? $"https://sts.{region}.amazonaws.com",
            },
            Container => new()
            {
                [Endpoint] = Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") is { } path ? "http://169.254.170.2/" + path.TrimStart('/')
                    : Required("AWS_CONTAINER_CREDENTIALS_FULL_URI"),
                [TokenFile] = Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") is { } file ? Path.GetFullPath(file) : null,
                [Token] = Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
            },
            Instance => new() { [Endpoint] = Variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") ?? "http://169.254.169.254" },
            var other => throw new InvalidDataException($"{RoleVariable} is \"{other}\", not {WebIdentity}, {Container} or {Instance}"),
        };
        if (found.GetValueOrDefault(Endpoint) is { } endpoint && !(Uri.TryCreate(endpoint, UriKind.Absolute, out Uri? url) && IsPlace(url)))
        {
            throw new InvalidDataException($"the address of the role's credentials, \"{endpoint}\", is not a URL");
        }

        found[IBucket.Place] = place.ToString();
        found[RegionKey] = region;
        found[Role] = Variable(RoleVariable);
        found[Addressing] = Variable(AddressingVariable) ?? (amazon.Groups["bucket"].Success ? Virtual : "path");
        Dictionary<string, string> settings = found.Where(static f => f.Value is not null).ToDictionary(f => f.Key, f => f.Value!);
        _ = new S3Settings(settings).Locate();
        return settings;
    }

    /// <summary>Splits the URL: <c>https://HOST/BUCKET/FOLDER</c>, or virtual-hosted <c>https://BUCKET.HOST/FOLDER</c>.</summary>
    /// <returns>The folder is empty or ends with a slash.</returns>
    /// <exception cref="InvalidDataException">The URL names no bucket.</exception>
    public (Uri Service, string Bucket, string Folder, bool IsVirtual) Locate()
    {
        Uri place = new(this[IBucket.Place]);
        string[] path = [.. place.AbsolutePath.Split('/', StringSplitOptions.RemoveEmptyEntries).Select(Uri.UnescapeDataString)];
        Uri Service(string host) => new UriBuilder(place.Scheme, host, place.Port).Uri;
        string Folder(int skipped) => string.Concat(path.Skip(skipped).Select(static p => p + "/"));
        if (this[Addressing] is not ("" or "path" or Virtual))
        {
            throw new InvalidDataException($"{AddressingVariable} is \"{this[Addressing]}\", not path or {Virtual}");
        }

        if (this[Addressing] != Virtual && path.Length > 0)
        {
            return (Service(place.Host), path[0], Folder(1), false);
        }

        if (this[Addressing] != Virtual || place.HostNameType != UriHostNameType.Dns || !place.Host.Contains('.'))
        {
            throw new InvalidDataException($"{place} names no bucket");
        }

        string bucket = AmazonHost().Match(place.Host).Groups["bucket"] is { Success: true } named ? named.Value : place.Host.Split('.')[0];
        return (Service(place.Host[(bucket.Length + 1)..]), bucket, Folder(0), true);
    }

    // The hosts of VPC endpoints do not match: their first labels are no bucket.
    [GeneratedRegex(@"^((?<bucket>.+)\.)?s3(-fips)?(\.dualstack)?([.-](?<region>[a-z]{2}(-[a-z]+)+-\d+))?\.amazonaws\.com(\.cn)?$")]
    private static partial Regex AmazonHost();
}
