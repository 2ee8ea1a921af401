using System.Buffers.Binary;
using System.Security.Cryptography;
using Google.Protobuf;
using Kapell.ApiServer.Storage.Encryption.Kms;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace Kapell.Kube.Tests.Server;

/// <summary>A small KMS plugin on a real socket. Each key is a single byte that scrambles the data.</summary>
internal sealed class TestKms : IAsyncDisposable
{
    private readonly WebApplication _app;

    private TestKms(string socket)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.WebHost.ConfigureKestrel(k => k.ListenUnixSocket(socket, static l => l.Protocols = HttpProtocols.Http2));
        _app = builder.Build();
        _app.Run(AnswerAsync);
    }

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

    /// <summary>Serves a unary gRPC call. Each message has a five-byte prefix: the compression flag and the length.</summary>
    private async Task AnswerAsync(HttpContext context)
    {
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body);
        context.Response.ContentType = "application/grpc";
        byte[] answer = Answer(context.Request.Path, body.ToArray()[5..]).ToByteArray();
        byte[] head = new byte[5];
        BinaryPrimitives.WriteInt32BigEndian(head.AsSpan(1), answer.Length);
        await context.Response.Body.WriteAsync(head);
        await context.Response.Body.WriteAsync(answer);
        context.Features.Get<IHttpResponseTrailersFeature>()!.Trailers["grpc-status"] = "0";
    }
}
