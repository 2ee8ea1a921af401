using System.Collections.Concurrent;
using System.Text.Json.Nodes;

namespace Kapell.Node.Images;

/// <summary>
/// Fallback images: <c>pause</c>, <c>busybox</c> and <c>nginx</c> as built on this machine from Debian packages. Each is served only under
/// its exact reference, and only while its registry is unreachable.
/// </summary>
/// <param name="registries">Null with <c>--offline</c>, which always uses the fallback images.</param>
/// <param name="served">Called with the image and the reason when a fallback image is first served.</param>
internal sealed class FallbackImages(string folder, RegistryProbe? registries, Action<string> report, Action<string, string> served)
{
    private static readonly TimeSpan BuildWait = TimeSpan.FromMinutes(1);
    private readonly ImageStore _images = new(FolderIn(folder), report);
    private readonly ConcurrentDictionary<string, string> _served = new(StringComparer.Ordinal);

    /// <summary>
    /// The running build of the fallback images. A pull waits for it, so that the pod does not enter the image pull back-off.
    /// </summary>
    public Task Building { get; set; } = Task.CompletedTask;

    /// <summary>The flag because of which no registry is asked, for messages.</summary>
    public string NoPullsBy { get; init; } = "--offline";

    /// <summary>
    /// The subfolder for fallback images. They are kept apart from the user's archives, which are served even if the registry is reachable.
    /// </summary>
    public static string FolderIn(string images) => Path.Combine(images, "stand-ins");

    /// <returns>The manifest's position and digest; null if the registry is reachable or the image has no fallback.</returns>
    public async Task<(BlobPlace Place, string Digest)?> FindManifestAsync(string host, string repository, string reference,
        CancellationToken stopping)
    {
        string name = $"{host}/{repository}:{reference}";
        string? why = null;
        if (!reference.StartsWith("sha256:", StringComparison.Ordinal))
        {
            if (!ImageBuilder.References.Contains(name))
            {
                return null;
            }

            if (registries is not null && (why = await registries.FaultAsync(host).WaitAsync(stopping)) is null)
            {
                return null;
            }

            // Limit the wait: without a Debian mirror the build can take minutes to fail. The kubelet retries the pull.
            await Task.WhenAny(Building, Task.Delay(BuildWait, stopping));
        }

        if (_images.FindManifest(host, repository, reference, out string digest) is not { } place)
        {
            return null;
        }

        if (why is not null && _served.TryAdd(name, why))
        {
            served(name, why);
        }

        return (place, digest);
    }

    /// <summary>Says why a node that asks no registry lacks an image. Null if containerd goes on to the image's registry.</summary>
    public string? WhyAbsent(string name) => registries is not null ? null
        : !Building.IsCompleted && ImageBuilder.References.Contains(name) ? $"this node runs {NoPullsBy} and is still building the image"
        : $"not found: this node runs {NoPullsBy} and has no archive of the image; add one with kapell images import";

    public IReadOnlyCollection<string> References => _images.References;

    public BlobPlace? FindBlob(string digest) => _images.FindBlob(digest);

    /// <summary>Reads <see cref="Served"/> from a running kapell; empty if its mirror is unreachable.</summary>
    public static async Task<IReadOnlyDictionary<string, string>> ReadAsync(int mirrorPort, CancellationToken stopping)
    {
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromSeconds(2) };
        try
        {
            JsonNode? answer = JsonNode.Parse(
                await http.GetStringAsync(new Uri($"http://127.0.0.1:{mirrorPort}{MirrorServer.StandInsPath}"), stopping));
            return answer!.AsObject().ToDictionary(static s => s.Key, static s => s.Value!.ToString());
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            return new Dictionary<string, string>();
        }
    }

    /// <summary>The fallback images that were served, each with the reason.</summary>
    public JsonObject Served() =>
        new([.. _served.OrderBy(static s => s.Key, StringComparer.Ordinal)
            .Select(static s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value))]);
}
