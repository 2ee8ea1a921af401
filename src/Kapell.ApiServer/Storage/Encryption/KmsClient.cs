using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.ApiServer.Storage.Encryption.Kms;
using Kapell.Component.Ports;

namespace Kapell.ApiServer.Storage.Encryption;

/// <summary>The settings of a KMS plugin in the encryption configuration.</summary>
/// <param name="Name">The plugin's name, which is part of the prefix of its stored values.</param>
/// <param name="Endpoint"><c>unix:///PATH</c>; a path that begins with @ is an abstract socket.</param>
/// <param name="Timeout">The timeout of one call.</param>
internal sealed record KmsSettings(string Name, string Endpoint, TimeSpan Timeout);

/// <summary>A call to a KMS plugin failed or timed out.</summary>
internal sealed class KmsException(string message) : Exception(message);

/// <summary>The gRPC client of a KMS v2 plugin on a Unix socket.</summary>
internal sealed class KmsClient
{
    private const string Scheme = "unix://";
    private readonly KmsSettings _settings;
    private readonly TimeProvider _time;
    private readonly KeyManagementService.KeyManagementServiceClient _client;

    public KmsClient(KmsSettings settings, TimeProvider time)
    {
        (_settings, _time) = (settings, time);
        string path = settings.Endpoint[Scheme.Length..];
        SocketsHttpHandler handler = LocalSocket.Open(path.StartsWith("/@", StringComparison.Ordinal) ? "\0" + path[2..] : path);
        _client = new KeyManagementService.KeyManagementServiceClient(GrpcChannel.ForAddress(
            "http://localhost", new GrpcChannelOptions { HttpHandler = handler, DisposeHttpClient = true,
                Credentials = ChannelCredentials.Insecure }));
    }

    /// <exception cref="KmsException">The call failed or timed out.</exception>
    public Task<StatusResponse> StatusAsync(CancellationToken cancellation) =>
        CallAsync("status", c => _client.StatusAsync(new StatusRequest(), cancellationToken: c), cancellation);

    /// <exception cref="KmsException">The call failed or timed out.</exception>
    public Task<EncryptResponse> EncryptAsync(byte[] plain, CancellationToken cancellation) => CallAsync(
        "encrypt", c => _client.EncryptAsync(
            new EncryptRequest { Plaintext = UnsafeByteOperations.UnsafeWrap(plain), Uid = Guid.NewGuid().ToString() },
            cancellationToken: c), cancellation);

    /// <exception cref="KmsException">The call failed or timed out.</exception>
    public async Task<byte[]> DecryptAsync(EncryptedObject value, CancellationToken cancellation)
    {
        DecryptRequest request = new() { Ciphertext = value.EncryptedDekSource, KeyId = value.KeyId, Uid = Guid.NewGuid().ToString() };
        request.Annotations.Add(value.Annotations);
        return (await CallAsync("decrypt", c => _client.DecryptAsync(request, cancellationToken: c), cancellation)).Plaintext.ToByteArray();
    }

    private async Task<T> CallAsync<T>(string what, Func<CancellationToken, AsyncUnaryCall<T>> call, CancellationToken cancellation)
    {
        using CancellationTokenSource timeout = new(_settings.Timeout, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
        try
        {
            return await call(either.Token);
        }
        catch (RpcException e)
        {
            cancellation.ThrowIfCancellationRequested();
            string why = timeout.IsCancellationRequested ? $"no answer within {_settings.Timeout.TotalSeconds:0.###} s" : e.Status.Detail;
            throw new KmsException($"the KMS provider {_settings.Name} ({_settings.Endpoint}) did not {what}: {why}");
        }
    }
}
