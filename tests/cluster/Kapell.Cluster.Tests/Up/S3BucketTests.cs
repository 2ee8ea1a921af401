using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Web;
using Kapell.S3;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests the requests that the S3 client sends. A handler answers them, so none leaves the process.</summary>
public sealed class S3BucketTests
{
    private const string Keys = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret";
    private const string Refusal = """<?xml version="1.0"?><Error><Code>AccessDenied</Code><Message>No.</Message></Error>""";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    /// <summary>Stands in for the metadata service that the SDK would ask by itself.</summary>
    internal static readonly TcpListener Metadata = ListenAsMetadataService();

    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero));
    private readonly List<Asked> _asked = [];
    private readonly bool _wasAsked = Metadata.Pending();
    private Func<Asked, (int Code, string Text)?> _answer = static _ => null;

    [Theory]
    [InlineData("https://s3.example.org/backups/a b", "", "https://s3.example.org/backups/a%20b/x", "us-east-1")]
    [InlineData("https://s3.eu-west-1.amazonaws.com/backups", "", "https://s3.eu-west-1.amazonaws.com/backups/x", "eu-west-1")]
    [InlineData("https://backups.s3.eu-west-1.amazonaws.com/a", "", "https://backups.s3.eu-west-1.amazonaws.com/a/x", "eu-west-1")]
    [InlineData("https://backups.example.org:9000", "KAPELL_S3_ADDRESSING=virtual AWS_REGION=r", "https://backups.example.org:9000/x", "r")]
    public async Task A_bucket_is_addressed_by_path_or_by_host(string place, string variables, string url, string region)
    {
        using S3Bucket bucket = Open(place, $"{Keys} AWS_SESSION_TOKEN=session {variables}");
        await bucket.DeleteAsync("x", None);
        Asked asked = Assert.Single(_asked);
        Assert.Equal((url, "session"), (asked.Url.AbsoluteUri, asked.Headers["x-amz-security-token"]));
        Assert.Matches($"Credential=id/[0-9]+/{region}/s3/", asked.Headers["Authorization"]);
        Assert.False(_wasAsked || Metadata.Pending());
    }

    [Fact]
    public async Task A_bucket_that_hangs_fails_the_call()
    {
        using TcpListener silent = new(IPAddress.Loopback, 0);
        silent.Start();
        using S3Bucket bucket = new(new Dictionary<string, string>
        {
            ["place"] = $"http://{silent.LocalEndpoint}/b",
            [S3Settings.KeyId] = "id",
            [S3Settings.Secret] = "secret",
            ["region"] = "r",
        }, _time, static _ => new SocketsHttpHandler { UseProxy = false });
        Task listing = bucket.ListAsync(None);
        using Socket accepted = await silent.AcceptSocketAsync(None);
        _time.Advance(TimeSpan.FromSeconds(21));
        Assert.Contains("did not answer", (await Assert.ThrowsAsync<IOException>(() => listing)).Message);
    }

    [Theory]
    [InlineData("https://s3.example.org/b", "", "AWS_ACCESS_KEY_ID is not set")] // no silent fall-back to a role
    [InlineData("https://s3.example.org/b", "KAPELL_S3_ROLE=auto", "not web-identity, container or instance")]
    [InlineData("https://s3.example.org/b", "KAPELL_S3_ROLE=web-identity", "AWS_ROLE_ARN is not set")]
    [InlineData("https://s3.example.org/", Keys, "names no bucket")]
    public void Incomplete_settings_are_refused(string place, string variables, string reason) =>
        Assert.Contains(reason, Assert.Throws<InvalidDataException>(() => Open(place, variables)).Message);

    [Fact]
    public async Task All_pages_of_a_folder_are_listed_without_its_name()
    {
        _answer = static a => (200, a.Query("continuation-token") is null
            ? "<ListBucketResult><Contents><Key>a/one</Key><Size>7</Size></Contents><NextContinuationToken>t</NextContinuationToken>"
                + "</ListBucketResult>"
            : "<ListBucketResult><Contents><Key>a/two</Key><Size>8</Size></Contents></ListBucketResult>");
        using S3Bucket bucket = Open("https://s3.example.org/backups/a", Keys);
        Assert.Equal([("one", 7L), ("two", 8L)], await bucket.ListAsync(None));
        Assert.All(_asked, static a => Assert.Equal("a/", a.Query("prefix")));
    }

    [Theory]
    [InlineData(10, new[] { 10 })]
    [InlineData(25, new[] { 10, 10, 5 })]
    public async Task A_large_object_goes_in_parts_and_every_object_is_locked(int length, int[] parts)
    {
        byte[] content = RandomNumberGenerator.GetBytes(length + 3); // the file has grown
        using S3Bucket bucket = Open("https://s3.example.org/backups", Keys, isLocked: true);
        await bucket.PutAsync("x", new MemoryStream(content), length, None);
        Asked[] puts = [.. _asked.Where(static a => a.Method == "PUT")];
        Assert.Equal(parts, puts.Select(static p => p.Body.Length));
        Assert.Equal(content[..length], puts.SelectMany(static p => p.Body));
        Assert.All(puts, static p => Assert.NotEmpty(p.Headers["Content-MD5"]));
        Assert.Equal("COMPLIANCE", _asked[0].Headers["x-amz-object-lock-mode"]);
        Assert.StartsWith("2030-01-31T00:00:00", _asked[0].Headers["x-amz-object-lock-retain-until-date"]);
        Assert.Equal(parts.Length > 1 ? "POST" : "PUT", _asked[^1].Method);
    }

    [Fact]
    public async Task A_refused_part_aborts_the_upload_with_the_servers_message()
    {
        _answer = static a => a.Query("partNumber") == "2" ? (403, Refusal) : null;
        using S3Bucket bucket = Open("https://s3.example.org/backups", Keys);
        IOException refusal = await Assert.ThrowsAsync<IOException>(() => bucket.PutAsync("x", new MemoryStream(new byte[25]), 25, None));
        Assert.Equal("s3.example.org answers 403 to PUT x in the bucket backups: No.", refusal.Message);
        Assert.Equal(("DELETE", "u"), (_asked[^1].Method, _asked[^1].Query("uploadId")));
    }

    [Theory]
    [InlineData("instance AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:1", 3, "X-aws-ec2-metadata-token")]
    [InlineData("container AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1/c AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=FILE", 1,
        "Authorization")]
    [InlineData("web-identity AWS_ENDPOINT_URL_STS=http://127.0.0.1:1 AWS_ROLE_ARN=arn AWS_WEB_IDENTITY_TOKEN_FILE=FILE", 1, "")]
    public async Task A_role_signs_with_temporary_credentials_and_renews_them(string variables, int requests, string header)
    {
        string file = Path.GetTempFileName();
        await File.WriteAllTextAsync(file, "proof\n", None);
        _answer = static a => !a.Url.IsLoopback ? null : (200, a.Url.AbsolutePath switch
        {
            "/latest/api/token" => "proof",
            "/latest/meta-data/iam/security-credentials/" => "backups",
            "/" => "<R><Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
                + "<Expiration>2030-01-01T01:00:00Z</Expiration></Credentials></R>",
            _ => """{"AccessKeyId":"role","SecretAccessKey":"s","Token":"t","Expiration":"2030-01-01T01:00:00Z"}""",
        });
        using S3Bucket bucket = Open("https://s3.example.org/backups", "KAPELL_S3_ROLE=" + variables.Replace("=FILE", "=" + file));
        await bucket.DeleteAsync("x", None);
        await bucket.DeleteAsync("x", None);
        Assert.Equal(requests + 2, _asked.Count);
        Asked proof = _asked[requests - 1];
        Assert.Contains("proof", header.Length > 0 ? proof.Headers[header] : System.Text.Encoding.ASCII.GetString(proof.Body));
        Assert.Contains("Credential=role/", _asked[^1].Headers["Authorization"]);
        Assert.Equal("t", _asked[^1].Headers["x-amz-security-token"]);

        _time.Advance(TimeSpan.FromMinutes(58));
        _answer = static _ => (404, "no role");
        Assert.Contains("gives no credentials", (await Assert.ThrowsAsync<IOException>(() => bucket.DeleteAsync("x", None))).Message);
        Assert.False(Metadata.Pending());
        File.Delete(file);
    }

    /// <summary>Points the SDK's own metadata client at a loopback port, for all tests of this process.</summary>
    private static TcpListener ListenAsMetadataService()
    {
        TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        Environment.SetEnvironmentVariable("AWS_EC2_METADATA_SERVICE_ENDPOINT", $"http://{listener.LocalEndpoint}");
        return listener;
    }

    private S3Bucket Open(string place, string variables, bool isLocked = false)
    {
        Dictionary<string, string> set = variables.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(static v => v.Split('=', 2))
            .ToDictionary(static v => v[0], static v => v[1]);
        Dictionary<string, string> settings = S3Settings.Collect(new Uri(place), set.GetValueOrDefault);
        if (isLocked)
        {
            (settings[S3Settings.LockDays], settings[S3Settings.LockMode]) = ("30", "compliance");
        }

        return new S3Bucket(settings, _time, _ => new Server(this)) { PartBytes = 10 };
    }

    private sealed record Asked(string Method, Uri Url, Dictionary<string, string> Headers, byte[] Body)
    {
        public string? Query(string name) => HttpUtility.ParseQueryString(Url.Query)[name];
    }

    private sealed class Server(S3BucketTests test) : HttpMessageHandler
    {
        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            HttpContent content = request.Content ?? new ByteArrayContent([]);
            Asked asked = new(request.Method.Method, request.RequestUri!, request.Headers.NonValidated.Concat(content.Headers.NonValidated)
                .ToDictionary(static h => h.Key, static h => h.Value.ToString(), StringComparer.OrdinalIgnoreCase),
                await content.ReadAsByteArrayAsync(cancellationToken));
            test._asked.Add(asked);
            (int code, string text) = test._answer(asked) ?? (200, asked.Method == "POST" ? "<R><UploadId>u</UploadId></R>" : "");
            ByteArrayContent body = new(System.Text.Encoding.UTF8.GetBytes(text));
            (body.Headers.ContentType, body.Headers.ContentLength) = (new("application/xml"), text.Length); // the SDK parses no other error
            return new HttpResponseMessage((HttpStatusCode)code) { Content = body, Headers = { ETag = new("\"e\"") } };
        }
    }
}
