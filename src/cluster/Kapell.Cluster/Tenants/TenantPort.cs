using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.DataFolder;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace Kapell.Cluster.Tenants;

/// <summary>The server of <see cref="TenantState.Port"/>.</summary>
internal static class TenantPort
{
    private static readonly TimeSpan FirstByteMax = TimeSpan.FromSeconds(10);

    /// <param name="answer">Answers a path and a body; null for an unknown one.</param>
    public static async Task<IAsyncDisposable> StartAsync(IPEndPoint address, string token,
        Func<string, JsonElement, CancellationToken, Task<JsonObject?>> answer)
    {
        byte[] wanted = Encoding.UTF8.GetBytes("Bearer " + token);
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(k => k.Listen(address, port => OfferTls(port, TenantTls.OfServer(token))));
        WebApplication application = builder.Build();
        application.Run(async context =>
        {
            (int code, JsonObject body) = (StatusCodes.Status401Unauthorized,
                Error("the manager's token is not that of this control plane"));
            try
            {
                if (CryptographicOperations.FixedTimeEquals(wanted,
                    Encoding.UTF8.GetBytes(context.Request.Headers.Authorization.ToString())))
                {
                    using JsonDocument sent = await JsonDocument.ParseAsync(context.Request.Body, default, context.RequestAborted);
                    (code, body) = await answer(context.Request.Path.Value ?? "", sent.RootElement, context.RequestAborted) is { } found
                        ? (StatusCodes.Status200OK, found)
                        : (StatusCodes.Status404NotFound, Error("this version does not know the request"));
                }
            }
            catch (Exception e) when (!context.RequestAborted.IsCancellationRequested)
            {
                (code, body) = (StatusCodes.Status500InternalServerError, Error(e is UpException up ? up.Why : e.Message));
            }

            context.Response.StatusCode = code;
            await context.Response.WriteAsync(body.ToJsonString(), context.RequestAborted);
        });
        await application.StartAsync();
        return application;
    }

    /// <summary>Sends a connection through the TLS middleware or around it, by its first byte.</summary>
    private static void OfferTls(ListenOptions port, SslServerAuthenticationOptions tls)
    {
        ConnectionDelegate? plain = null; // set when Kestrel builds the chain
        port.Protocols = HttpProtocols.Http1;
        port.Use(encrypted => async connection =>
        {
            using CancellationTokenSource late = new(FirstByteMax);
            ReadResult first = await connection.Transport.Input.ReadAsync(late.Token);
            bool isTls = first.Buffer.FirstSpan is [TenantTls.HandshakeRecord, ..];
            connection.Transport.Input.AdvanceTo(first.Buffer.Start);
            await (isTls ? encrypted : plain!)(connection);
        });
        tls.ApplicationProtocols = [SslApplicationProtocol.Http11]; // or Kestrel would write to the shared options
        port.UseHttps(new TlsHandshakeCallbackOptions { OnConnection = _ => ValueTask.FromResult(tls) });
        port.Use(http => plain = http);
    }

    private static JsonObject Error(string why) => new() { ["error"] = why };
}
