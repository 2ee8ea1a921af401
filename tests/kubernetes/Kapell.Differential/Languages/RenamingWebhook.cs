using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;

namespace Kapell.Differential.Languages;

/// <summary>A conversion webhook: <c>spec.size</c> and <c>spec.tags</c> of v1 are <c>count</c> and <c>marks</c> in v2.</summary>
internal sealed class RenamingWebhook(WebApplication server, byte[] authority) : IAsyncDisposable
{
    private static readonly (string V1, string V2)[] Names = [("size", "count"), ("tags", "marks")];

    /// <summary>The <c>clientConfig</c> of a definition, as JSON.</summary>
    public string Client =>
        new JsonObject { ["url"] = server.Urls.Single(), ["caBundle"] = Convert.ToBase64String(authority) }.ToJsonString();

    public static async Task<RenamingWebhook> StartAsync()
    {
        using TestFolder folder = new();
        Certificates.WriteTo(folder);
        X509Certificate2 certificate = X509Certificate2.CreateFromPemFile(folder.PathOf("server.crt"), folder.PathOf("server.key"));
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0, listener => listener.UseHttps(certificate)));
        WebApplication server = builder.Build();
        server.Run(ConvertAsync);
        await server.StartAsync();
        return new RenamingWebhook(server, await File.ReadAllBytesAsync(folder.PathOf("ca.crt")));
    }

    public ValueTask DisposeAsync() => server.DisposeAsync();

    private static async Task ConvertAsync(HttpContext context)
    {
        JsonObject review = (await JsonNode.ParseAsync(context.Request.Body))!.AsObject();
        review.Remove("request", out JsonNode? request);
        string wanted = request.Text("desiredAPIVersion");
        foreach (JsonObject one in request.Items("objects"))
        {
            one["apiVersion"] = wanted;
            one.ObjectOrNew("metadata"); // as a typed webhook does. Upstream sends a pruned object without it, but wants it back
            foreach ((string from, string to) in Names.Select(name => wanted.EndsWith('2') ? name : (name.V2, name.V1)))
            {
                if (one.Object("spec") is { } spec && spec.Remove(from, out JsonNode? value))
                {
                    spec[to] = value;
                }
            }
        }

        review["response"] = new JsonObject
        {
            ["uid"] = request.Text("uid"),
            ["result"] = new JsonObject { ["status"] = "Success" },
            ["convertedObjects"] = request.Array("objects")!.DeepClone(),
        };
        await context.Response.WriteAsJsonAsync(review);
    }
}
