using System.Net;
using Kapell.Cluster.Backups;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class S3BucketTests
{
    private static readonly S3Credentials Credentials =
        new("AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "us-east-1");

    [Fact]
    public async Task A_folder_of_a_bucket_is_listed_without_its_name()
    {
        Answers server = new(HttpStatusCode.OK, """
            <ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">
              <Contents><Key>a b/one.backup</Key><Size>7</Size></Contents>
            </ListBucketResult>
            """);
        using S3Bucket bucket = Open(server);
        Assert.Equal([("one.backup", 7L)], await bucket.ListAsync(TestContext.Current.CancellationToken));
        Assert.Equal("https://s3.example.org/backups/?list-type=2&prefix=a%20b%2F", server.Asked!.AbsoluteUri);
        Assert.StartsWith("AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
            + "SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature=", server.Authorization, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_refusal_includes_the_servers_message()
    {
        using S3Bucket bucket = Open(new Answers(HttpStatusCode.Forbidden, "<Error><Message>Access Denied.</Message></Error>"));
        IOException refusal = await Assert.ThrowsAsync<IOException>(
            () => bucket.PutAsync("x", new MemoryStream(), TestContext.Current.CancellationToken));
        Assert.Equal("s3.example.org answers 403 to PUT /backups/a%20b/x: Access Denied.", refusal.Message);
    }

    private static S3Bucket Open(HttpMessageHandler server) => new(new Uri("https://s3.example.org/backups/a b"), Credentials, server,
        new FakeTimeProvider(new DateTimeOffset(2013, 5, 24, 0, 0, 0, TimeSpan.Zero)));

    private sealed class Answers(HttpStatusCode code, string text) : HttpMessageHandler
    {
        public Uri? Asked { get; private set; }

        public string Authorization { get; private set; } = "";

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            (Asked, Authorization) = (request.RequestUri, string.Join("", request.Headers.GetValues("Authorization")));
            return Task.FromResult(new HttpResponseMessage(code) { Content = new StringContent(text) });
        }
    }
}
