using System.Collections.Concurrent;
using Microsoft.AspNetCore.Http;

namespace Kapell.Node.Images;

/// <summary>The upload sessions of a registry. A session that breaks, has a wrong digest or is abandoned leaves no file.</summary>
internal sealed class BlobUploads(PushedImages images, TimeProvider time) : IDisposable
{
    public static readonly TimeSpan IdleMax = TimeSpan.FromMinutes(10);
    private const int SessionsMax = 256;

    // A request takes its session out while it works, so neither another request nor the timer can use the file meanwhile.
    private readonly ConcurrentDictionary<string, (FileStream File, ITimer Expiry)> _idle = new();

    public async Task BeginAsync(HttpContext context, string repository)
    {
        string mounted = context.Request.Query["mount"].ToString();
        if (images.FindBlob(mounted) is not null)
        {
            Created(context.Response, repository, mounted);
            return;
        }

        if (_idle.Count >= SessionsMax)
        {
            throw new RegistryException(429, "TOOMANYREQUESTS", $"{SessionsMax} uploads are unfinished");
        }

        FileStream file = new(Path.Combine(images.Uploads, Guid.NewGuid().ToString()), FileMode.CreateNew, FileAccess.ReadWrite,
            FileShare.None, bufferSize: 0);
        await AppendAsync(context, repository, file, isLast: context.Request.Query.ContainsKey("digest"));
    }

    public async Task ContinueAsync(HttpContext context, string repository, string id)
    {
        FileStream file = Take(id) ?? throw new RegistryException(404, "BLOB_UPLOAD_UNKNOWN", "this upload has ended, or is in use");
        string range = context.Request.Headers.ContentRange.ToString().Replace("bytes ", "", StringComparison.Ordinal);
        switch (context.Request.Method)
        {
            case "GET":
                Park(context.Response, StatusCodes.Status204NoContent, repository, file);
                break;
            case "DELETE":
                Discard(file);
                context.Response.StatusCode = StatusCodes.Status204NoContent;
                break;
            case "PATCH" or "PUT" when range.Length > 0 && range.Split('-')[0] != $"{file.Length}":
                Park(context.Response, StatusCodes.Status416RangeNotSatisfiable, repository, file);
                break;
            default:
                await AppendAsync(context, repository, file, isLast: context.Request.Method == "PUT");
                break;
        }
    }

    public void Dispose()
    {
        foreach (string id in _idle.Keys)
        {
            Expire(id);
        }
    }

    private static void Created(HttpResponse response, string repository, string digest)
    {
        response.StatusCode = StatusCodes.Status201Created;
        response.Headers.Location = $"/v2/{repository}/blobs/{digest}";
        response.Headers["Docker-Content-Digest"] = digest;
    }

    private static void Discard(FileStream file)
    {
        file.Dispose();
        try
        {
            File.Delete(file.Name);
        }
        catch (IOException)
        {
            // The next start empties the folder. An exception in the timer's callback would end the process.
        }
    }

    private async Task AppendAsync(HttpContext context, string repository, FileStream file, bool isLast)
    {
        try
        {
            await context.Request.Body.CopyToAsync(file, context.RequestAborted);
            if (!isLast)
            {
                Park(context.Response, StatusCodes.Status202Accepted, repository, file);
                return;
            }

            string digest = context.Request.Query["digest"].ToString();
            await images.AddBlobAsync(file, digest, context.RequestAborted);
            Created(context.Response, repository, digest);
        }
        catch
        {
            Discard(file);
            throw;
        }
    }

    private void Park(HttpResponse response, int status, string repository, FileStream file)
    {
        string id = Path.GetFileName(file.Name);
        response.StatusCode = status;
        response.Headers.Location = $"/v2/{repository}/blobs/uploads/{id}";
        response.Headers.Range = $"0-{Math.Max(0, file.Length - 1)}";
        response.Headers["Docker-Upload-UUID"] = id;
        _idle[id] = (file, time.CreateTimer(_ => Expire(id), null, IdleMax, Timeout.InfiniteTimeSpan));
    }

    private FileStream? Take(string id)
    {
        if (!_idle.TryRemove(id, out (FileStream File, ITimer Expiry) session))
        {
            return null;
        }

        session.Expiry.Dispose();
        return session.File;
    }

    private void Expire(string id)
    {
        if (Take(id) is { } file)
        {
            Discard(file);
        }
    }
}
