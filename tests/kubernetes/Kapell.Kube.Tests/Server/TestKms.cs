using System.Security.Cryptography;
using Google.Protobuf;
using Kapell.ApiServer.Storage.Encryption.Kms;
using Microsoft.AspNetCore.Builder;

namespace Kapell.Kube.Tests.Server;

/// <summary>A small KMS plugin on a real socket. Each key is a single byte that scrambles the data.</summary>
internal sealed class TestKms : IAsyncDisposable
{
    private readonly WebApplication _app;

    private TestKms(string socket) => _app = TestPlugin.Create(socket, Answer);

    /// <summary>The number of the current encryption key.</summary>
    public byte Key { get; set; } = 1;

    public string Health { get; set; } = "ok";

    /// <summary>The number of Decrypt calls.</summary>
    public int Decrypted { get; private set; }

    public static async Task<TestKms> StartAsync(string socket)
    {
        File.Delete(socket);
        TestKms plugin = new(socket);
        await plugin._app.StartAsync();
        return plugin;
    }

    public async ValueTask DisposeAsync() => await _app.DisposeAsync();

    private static ByteString Turn(ByteString text, byte key) => ByteString.CopyFrom([.. text.Select(b => (byte)(b ^ key))]);

    private IMessage Answer(string method, byte[] body)
    {
        switch (method)
        {
            case "/v2.KeyManagementService/Status":
                return new StatusResponse { Version = "v2", Healthz = Health, KeyId = $"key-{Key}" };
            case "/v2.KeyManagementService/Encrypt":
                EncryptResponse encrypted = new() { Ciphertext = Turn(EncryptRequest.Parser.ParseFrom(body).Plaintext, Key),
                    KeyId = $"key-{Key}" };
                encrypted.Annotations["number.example.com"] = ByteString.CopyFrom(Key);
                return encrypted;
            default:
                Decrypted++;
                DecryptRequest request = DecryptRequest.Parser.ParseFrom(body);
                byte key = request.Annotations["number.example.com"][0];
                return request.KeyId == $"key-{key}" ? new DecryptResponse { Plaintext = Turn(request.Ciphertext, key) }
                    : throw new CryptographicException("no such key");
        }
    }
}
