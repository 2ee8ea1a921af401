using System.Globalization;
using System.Security.Cryptography;
using System.Xml;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using Kapell.Storage.Backups;

namespace Kapell.S3;

/// <summary>A folder in a bucket of S3, or of a compatible server such as MinIO.</summary>
internal sealed class S3Bucket : IBucket
{
    private const int PartsMax = 10_000; // the limit of S3
    private const int SlowLineBytesPerSecond = 16 << 10;

    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(20);
    private readonly S3Settings _settings;
    private readonly TimeProvider _time;
    private readonly HttpClient _http;
    private readonly CompatibleClient _client;
    private readonly string _host, _bucket, _folder;

    /// <param name="settings">See <see cref="S3Settings"/>.</param>
    /// <param name="connect">Creates the transport; its argument is false if no HTTP proxy may be used. Null: sockets.</param>
    public S3Bucket(IReadOnlyDictionary<string, string> settings, TimeProvider time, Func<bool, HttpMessageHandler>? connect = null)
    {
        connect ??= static proxy => new SocketsHttpHandler
        {
            UseProxy = proxy,
            AllowAutoRedirect = false,
            ConnectTimeout = TimeSpan.FromSeconds(10),
        };
        (_settings, _time) = (new S3Settings(settings), time);
        (Uri service, _bucket, _folder, bool isVirtual) = _settings.Locate();
        _host = service.Authority;
        _http = new HttpClient(connect(true)) { Timeout = Timeout.InfiniteTimeSpan }; // CallAsync sets the deadlines
        (string id, string secret, string token) = (_settings[S3Settings.KeyId], _settings[S3Settings.Secret],
            _settings[S3Settings.SessionToken]);
        AWSCredentials credentials = _settings[S3Settings.Role].Length > 0 ? new RoleCredentials(_settings, connect, time)
            : token.Length > 0 ? new SessionAWSCredentials(id, secret, token)
            : new BasicAWSCredentials(id, secret);

        // With explicit credentials, URL, region and mode, the SDK has no reason to ask a metadata service.
        _client = new CompatibleClient(credentials, new AmazonS3Config
        {
            DefaultConfigurationMode = DefaultConfigurationMode.Standard,
            ServiceURL = service.ToString(),
            AuthenticationRegion = _settings.Region,
            ForcePathStyle = !isVirtual,
            HttpClientFactory = new OneClient(_http),
            MaxErrorRetry = 2,
            // Many compatible servers lack the SDK's default checksums. Each upload carries Content-MD5 instead.
            RequestChecksumCalculation = RequestChecksumCalculation.WHEN_REQUIRED,
            ResponseChecksumValidation = ResponseChecksumValidation.WHEN_REQUIRED,
        });
    }

    /// <summary>The size above which an object is uploaded in parts, and the least size of a part. One part is held in memory.</summary>
    public int PartBytes { get; init; } = 16 << 20;

    private ObjectLockMode? LockMode =>
        _settings[S3Settings.LockMode] is { Length: > 0 } mode ? ObjectLockMode.FindValue(mode.ToUpperInvariant()) : null;

    private DateTime? LockedUntil => LockMode is null ? null
        : _time.GetUtcNow().AddDays(int.Parse(_settings[S3Settings.LockDays], CultureInfo.InvariantCulture)).UtcDateTime;

    public Task PutAsync(string name, Stream content, long length, CancellationToken stopping) => CallAsync($"PUT {name}", async deadline =>
    {
        if (length > PartBytes)
        {
            return await PutPartsAsync(_folder + name, content, length, deadline);
        }

        (MemoryStream body, string md5) = await ReadAsync(content, new byte[length], (int)length, stopping);
        Extend(deadline, length);
        return (AmazonWebServiceResponse)await _client.PutObjectAsync(new PutObjectRequest
        {
            BucketName = _bucket,
            Key = _folder + name,
            InputStream = body,
            MD5Digest = md5,
            UseChunkEncoding = false,
            ObjectLockMode = LockMode,
            ObjectLockRetainUntilDate = LockedUntil,
        }, deadline.Token);
    }, stopping);

    public Task GetAsync(string name, Stream target, CancellationToken stopping) => CallAsync($"GET {name}", async deadline =>
    {
        using GetObjectResponse answer = await _client.GetObjectAsync(_bucket, _folder + name, deadline.Token);
        byte[] buffer = new byte[64 << 10];
        while (await answer.ResponseStream.ReadAsync(buffer, deadline.Token) is > 0 and int count)
        {
            Extend(deadline, count);
            await target.WriteAsync(buffer.AsMemory(0, count), stopping);
        }

        return answer.ContentLength;
    }, stopping);

    public Task<byte[]> HeadAsync(string name, int bytes, CancellationToken stopping) => CallAsync($"GET {name}", async deadline =>
    {
        using GetObjectResponse answer = await _client.GetObjectAsync(
            new GetObjectRequest { BucketName = _bucket, Key = _folder + name, ByteRange = new ByteRange(0, bytes - 1) }, deadline.Token);
        Extend(deadline, bytes);
        byte[] head = new byte[bytes];
        return head[..await answer.ResponseStream.ReadAtLeastAsync(head, bytes, throwOnEndOfStream: false, deadline.Token)];
    }, stopping);

    public Task DeleteAsync(string name, CancellationToken stopping) =>
        CallAsync($"DELETE {name}", deadline => _client.DeleteObjectAsync(_bucket, _folder + name, deadline.Token), stopping);

    public async Task<IReadOnlyList<(string Name, long Bytes)>> ListAsync(CancellationToken stopping)
    {
        List<(string, long)> all = [];
        ListObjectsV2Request request = new() { BucketName = _bucket, Prefix = _folder };
        do
        {
            ListObjectsV2Response page =
                await CallAsync("a listing", deadline => _client.ListObjectsV2Async(request, deadline.Token), stopping);
            all.AddRange((page.S3Objects ?? []).Where(o => o.Key.StartsWith(_folder, StringComparison.Ordinal))
                .Select(o => (o.Key[_folder.Length..], o.Size ?? 0)));
            request.ContinuationToken = page.NextContinuationToken;
        }
        while (!string.IsNullOrEmpty(request.ContinuationToken));
        return all;
    }

    public void Dispose()
    {
        _client.Dispose();
        _http.Dispose();
    }

    private async Task<AmazonWebServiceResponse> PutPartsAsync(string key, Stream content, long length, CancellationTokenSource deadline)
    {
        CancellationToken stopping = deadline.Token;
        byte[] buffer = new byte[Math.Max(PartBytes, (length / PartsMax) + 1)];
        string upload = (await _client.InitiateMultipartUploadAsync(new InitiateMultipartUploadRequest
        {
            BucketName = _bucket,
            Key = key,
            ObjectLockMode = LockMode,
            ObjectLockRetainUntilDate = LockedUntil,
        }, stopping)).UploadId;
        try
        {
            List<PartETag> parts = [];
            for (long left = length; left > 0; left -= buffer.Length)
            {
                (MemoryStream body, string md5) = await ReadAsync(content, buffer, (int)Math.Min(left, buffer.Length), stopping);
                Extend(deadline, buffer.Length);
                UploadPartResponse part = await _client.UploadPartAsync(new UploadPartRequest
                {
                    BucketName = _bucket,
                    Key = key,
                    UploadId = upload,
                    PartNumber = parts.Count + 1,
                    InputStream = body,
                    MD5Digest = md5,
                    UseChunkEncoding = false,
                }, stopping);
                parts.Add(new PartETag(parts.Count + 1, part.ETag));
            }

            return await _client.CompleteMultipartUploadAsync(
                new CompleteMultipartUploadRequest { BucketName = _bucket, Key = key, UploadId = upload, PartETags = parts }, stopping);
        }
        catch
        {
            // Parts of an unfinished upload are invisible but cost money. If the abort fails too, the first error is the one to report.
            using CancellationTokenSource soon = new(TimeSpan.FromSeconds(5), _time);
            Task abort = _client.AbortMultipartUploadAsync(_bucket, key, upload, soon.Token);
            await abort.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    private static async Task<(MemoryStream Body, string Md5)> ReadAsync(Stream content, byte[] buffer, int bytes,
        CancellationToken stopping)
    {
        await content.ReadExactlyAsync(buffer.AsMemory(0, bytes), stopping);
#pragma warning disable CA5351 // Object Lock requires Content-MD5, which only detects damage in transit.
        return (new MemoryStream(buffer, 0, bytes), Convert.ToBase64String(MD5.HashData(buffer.AsSpan(0, bytes))));
#pragma warning restore CA5351
    }

    /// <summary>Restarts a deadline, with time for the bytes that are transferred next.</summary>
    private static void Extend(CancellationTokenSource deadline, long bytes) =>
        deadline.CancelAfter(AnswersWithin + TimeSpan.FromSeconds(bytes / SlowLineBytesPerSecond));

    private async Task<T> CallAsync<T>(string what, Func<CancellationTokenSource, Task<T>> call, CancellationToken stopping)
    {
        using CancellationTokenSource deadline = new(AnswersWithin, _time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        try
        {
            return await call(deadline);
        }
        catch (Exception e) when (deadline.IsCancellationRequested && !stopping.IsCancellationRequested)
        {
            throw new IOException($"{_host} did not answer {what} in the bucket {_bucket} in time", e);
        }
        catch (AmazonServiceException e) when (e.StatusCode != 0)
        {
            throw new IOException($"{_host} answers {(int)e.StatusCode} to {what} in the bucket {_bucket}: {e.Message}", e);
        }
        catch (Exception e) when (e is AmazonServiceException or AmazonClientException or HttpRequestException or TimeoutException
            or XmlException || (e is OperationCanceledException && !stopping.IsCancellationRequested))
        {
            throw new IOException($"{what} in the bucket {_bucket} at {_host} failed: {e.Message}", e);
        }
    }

    private sealed class OneClient(HttpClient http) : HttpClientFactory
    {
        public override HttpClient CreateHttpClient(IClientConfig clientConfig) => http;

        public override bool UseSDKHttpClientCaching(IClientConfig clientConfig) => false;

        public override bool DisposeHttpClientsAfterUse(IClientConfig clientConfig) => false;
    }
}
