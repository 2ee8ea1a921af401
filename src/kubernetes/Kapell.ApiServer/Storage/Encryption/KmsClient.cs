using Google.Protobuf;
using Grpc.Core;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Storage.Encryption.Kms;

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
    private readonly PluginSocket _socket;
    private readonly KeyManagementService.KeyManagementServiceClient _client;

    public KmsClient(KmsSettings settings, TimeProvider time)
    {
        _settings = settings;
        string path = settings.Endpoint[Scheme.Length..];
        _socket = new PluginSocket(path.StartsWith("/@", StringComparison.Ordinal) ? path[1..] : path, settings.Timeout, time);
        _client = new KeyManagementService.KeyManagementServiceClient(_socket.Channel);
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

    private Task<T> CallAsync<T>(string what, Func<CancellationToken, AsyncUnaryCall<T>> call, CancellationToken cancellation) =>
        _socket.CallAsync(call, why => new KmsException($"the KMS provider {_settings.Name} ({_settings.Endpoint}) did not {what}: {why}"),
            cancellation);
}
