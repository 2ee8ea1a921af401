using System.Globalization;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Cluster.DataFolder;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace Kapell.Node.Images;

/// <summary>An OCI registry on loopback, with the distribution specification's pull, push and listing of tags.</summary>
/// <param name="tagged">Gets the full name of each pushed tag. The push is answered when the task completes.</param>
internal sealed partial class RegistryServer(PushedImages images, Func<string, Task> tagged, TimeProvider time) : IAsyncDisposable
{
    private const int ManifestBytesMax = 4 << 20;
    private readonly BlobUploads _uploads = new(images, time);
    private WebApplication? _app;

    public async Task StartAsync(int port, CancellationToken stopping)
    {
        images.Open($"localhost:{port}");
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.Limits.MaxRequestBodySize = null;

            // Clients compress a layer while they send it, which can stall on a busy machine.
            kestrel.Limits.MinRequestBodyDataRate = new MinDataRate(1024, BlobUploads.IdleMax);
            kestrel.ListenLocalhost(port, static listener => listener.Protocols = HttpProtocols.Http1);
        });
        _app = builder.Build();
        _app.Run(ServeAsync);
        await _app.StartAsync(stopping);
    }

    public async ValueTask DisposeAsync()
    {
        if (_app is not null)
        {
            await _app.DisposeAsync();
        }

        _uploads.Dispose();
    }

    private static Task ListAsync(HttpContext context, JsonObject answer, string field, IEnumerable<string> sorted)
    {
        IQueryCollection query = context.Request.Query;
        string[] rest = [.. sorted.Where(name => string.CompareOrdinal(name, query["last"]) > 0)];
        int count = int.TryParse(query["n"], NumberStyles.None, CultureInfo.InvariantCulture, out int asked) ? asked : rest.Length;
        if (count > 0 && count < rest.Length)
        {
            context.Response.Headers.Link = $"<{context.Request.Path}?n={count}&last={rest[count - 1]}>; rel=\"next\"";
        }

        answer[field] = new JsonArray([.. rest.Take(count).Select(static name => (JsonNode)name)]);
        context.Response.ContentType = "application/json";
        return context.Response.WriteAsync(answer.ToJsonString());
    }

    private async Task ServeAsync(HttpContext context)
    {
        context.Response.Headers["Docker-Distribution-Api-Version"] = "registry/2.0";
        try
        {
            if (!await MirrorServer.RefuseWebPageAsync(context))
            {
                await RouteAsync(context);
            }
        }
        catch (RegistryException e)
        {
            await MirrorServer.FailAsync(context, e.Status, e.Code, e.Message);
        }
        catch (Microsoft.AspNetCore.Http.BadHttpRequestException e)
        {
            await MirrorServer.FailAsync(context, e.StatusCode, "SIZE_INVALID", e.Message);
        }
        catch (Exception e) when (e is IOException or UpException && !context.Response.HasStarted)
        {
            await MirrorServer.FailAsync(context, StatusCodes.Status500InternalServerError, "UNKNOWN", e.Message);
        }
    }

    private Task RouteAsync(HttpContext context)
    {
        string path = context.Request.Path.Value ?? "";
        if (path is "/v2" or "/v2/")
        {
            return context.Response.WriteAsync("{}");
        }

        if (path == "/v2/_catalog")
        {
            return ListAsync(context, [], "repositories",
                images.Repositories.Where(r => images.TagsOf(r).Any()).Order(StringComparer.Ordinal));
        }

        // Clients take a 404 for the referrers API as the sign to use tags instead.
        if (Route().Match(path) is not { Success: true, Groups: var parts })
        {
            throw new RegistryException(404, "UNSUPPORTED", "this registry has no such route");
        }

        (string repository, string reference) = (parts["name"].Value, parts["reference"].Value);
        if (!PushedImages.IsRepository(repository))
        {
            throw new RegistryException(400, "NAME_INVALID", "a repository has lower case letters and digits, separated by . _ - or /");
        }

        return (context.Request.Method, parts["kind"].Value, reference) switch
        {
            ("POST", "blobs/uploads", "") => _uploads.BeginAsync(context, repository),
            ("GET" or "PATCH" or "PUT" or "DELETE", "blobs/uploads", _) => _uploads.ContinueAsync(context, repository, reference),
            ("GET" or "HEAD", "blobs", _) =>
                MirrorServer.SendAsync(context, images.FindBlob(reference), reference, "BLOB_UNKNOWN", "no such blob was pushed"),
            ("GET" or "HEAD", "manifests", _) => GetManifestAsync(context, repository, reference),
            ("PUT", "manifests", _) => PutManifestAsync(context, repository, reference),
            ("GET", "tags", "list") when images.Repositories.Contains(repository) =>
                ListAsync(context, new JsonObject { ["name"] = repository }, "tags", images.TagsOf(repository)),
            ("GET", "tags", _) => throw new RegistryException(404, "NAME_UNKNOWN", $"nothing was pushed to {repository}"),
            _ => throw new RegistryException(405, "UNSUPPORTED", "this route lacks the method; kapell images rm and prune delete"),
        };
    }

    private Task GetManifestAsync(HttpContext context, string repository, string reference)
    {
        (BlobPlace Place, string Digest)? found = images.FindManifest(repository, reference);
        return MirrorServer.SendAsync(context, found?.Place, found?.Digest ?? "", "MANIFEST_UNKNOWN", "no such manifest was pushed");
    }

    private async Task PutManifestAsync(HttpContext context, string repository, string reference)
    {
        context.Features.GetRequiredFeature<IHttpMaxRequestBodySizeFeature>().MaxRequestBodySize = ManifestBytesMax;
        using MemoryStream body = new();
        await context.Request.Body.CopyToAsync(body, context.RequestAborted);
        string mediaType = (context.Request.ContentType ?? "").Split(';')[0].Trim();
        string digest = await images.AddManifestAsync(repository, reference, mediaType, body.ToArray(), context.RequestAborted);
        if (PushedImages.IsTag(reference))
        {
            await tagged($"{images.Host}/{repository}:{reference}");
        }

        context.Response.StatusCode = StatusCodes.Status201Created;
        context.Response.Headers.Location = $"/v2/{repository}/manifests/{digest}";
        context.Response.Headers["Docker-Content-Digest"] = digest;
    }

    [GeneratedRegex(@"^/v2/(?<name>.+)/(?<kind>blobs/uploads|blobs|manifests|tags)/(?<reference>[^/]*)\z")]
    private static partial Regex Route();
}
