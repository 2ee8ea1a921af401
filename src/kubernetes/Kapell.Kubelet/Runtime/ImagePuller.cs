using System.Globalization;
using System.Text.Json;
using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Pulls a container's image according to its pull policy, with back-off and upstream's events.</summary>
/// <remarks>Kubernetes: pkg/kubelet/images/image_manager.go</remarks>
internal sealed class ImagePuller(
    CriClient cri, KubeletEvents events, IObjectSource objects, CredentialProviders providers, KubeletOptions options, TimeProvider time)
{
    private readonly SemaphoreSlim _pulls = new(options.RegistryPullMax);
    private readonly Lock _lock = new();
    private readonly BackOff _backOff = BackOff.ForContainers(); // under _lock

    private PrivateImages Private =>
        LazyInitializer.EnsureInitialized(ref field, () => new(cri, StatusAsync, Path.Combine(options.RootDir, "private-images")));

    public async Task<Image> EnsureAsync(Pod pod, ContainerSpec spec, PodSandboxConfig sandbox, CancellationToken cancellation)
    {
        if (!IsValid(spec.Image))
        {
            string wrong = $"Failed to apply default image tag \"{spec.Image}\": couldn't parse image name \"{spec.Image}\": invalid "
                + "reference format" + CaseHint(spec.Image);
            events.Warning(pod, "InspectFailed", wrong, spec);
            throw new StartException("InvalidImageName", wrong);
        }

        string name = ImageName.WithDefaultTag(spec.Image);
        string policy = spec.ImagePullPolicy;
        Image? present = policy == "Always" ? null : await StatusAsync(name, cancellation);
        if (present is not null && !await MayUseAsync(pod, name, present, cancellation))
        {
            events.Normal(pod, "ImageIsPrivate", $"Container image \"{spec.Image}\" came to this node with another namespace's pull "
                + "Secret, so this pod must pull it too (kubelet setting: image-pull-credentials-verification-policy)", spec);
        }
        else if (present is not null)
        {
            events.Normal(pod, "Pulled", $"Container image \"{spec.Image}\" already present on machine and can be accessed by the pod",
                spec);
            return present;
        }

        if (policy == "Never")
        {
            string missing = $"Container image \"{spec.Image}\" is not present with pull policy of Never";
            events.Warning(pod, "ErrImageNeverPull", missing, spec);
            throw new StartException("ErrImageNeverPull", missing);
        }

        return await PullAsync(pod, spec, name, sandbox, cancellation);
    }

    /// <summary>Drops the back-off state of a pod's images.</summary>
    public void Forget(string uid)
    {
        lock (_lock)
        {
            foreach (string key in _lastFailure.Keys.Where(k => k.StartsWith(uid + "_", StringComparison.Ordinal)).ToArray())
            {
                Reset(key);
            }
        }
    }

    public async Task<Image?> StatusAsync(string name, CancellationToken cancellation) =>
        (await cri.Images.ImageStatusAsync(new ImageStatusRequest { Image = new ImageSpec { Image = name } },
            cancellationToken: cancellation)).Image;

    private async Task<bool> MayUseAsync(Pod pod, string name, Image image, CancellationToken cancellation)
    {
        if (!options.VerifiesPulls || await Private.AllowsAsync(image.Id, [pod.Namespace], cancellation))
        {
            return true;
        }

        return await Private.AllowsAsync(image.Id, (await OfPodAsync(pod, name, cancellation)).Select(PrivateImages.NameOf), cancellation);
    }

    private async Task<Image> PullAsync(Pod pod, ContainerSpec spec, string name, PodSandboxConfig sandbox, CancellationToken cancellation)
    {
        string key = $"{pod.Uid}_{spec.Image}";
        lock (_lock)
        {
            DateTimeOffset now = time.GetSteadyNow();
            if (_backOff.IsInBackOffSince(key, _lastFailure.GetValueOrDefault(key, DateTimeOffset.MinValue), now))
            {
                string wait = $"Back-off pulling image \"{spec.Image}\"";
                events.Normal(pod, "BackOff", wait, spec);
                string because = _lastError.GetValueOrDefault(key, "");
                throw new StartException("ImagePullBackOff", because.Length > 0 ? $"{wait}: ErrImagePull: {because}" : wait);
            }
        }

        events.Normal(pod, "Pulling", $"Pulling image \"{spec.Image}\"", spec);
        long asked = time.GetTimestamp();
        string? intent = null;
        await _pulls.WaitAsync(cancellation);
        try
        {
            long begun = time.GetTimestamp();
            IReadOnlyList<AuthConfig> ofPod = await OfPodAsync(pod, name, cancellation);
            AuthConfig[] logins = [.. ofPod, .. OfNode(pod, name), .. await providers.LookupAsync(name, cancellation)];
            intent = ofPod.Count > 0 ? await Private.BeginAsync(name, cancellation) : null;
            PullImageRequest request = new() { Image = new ImageSpec { Image = name }, SandboxConfig = sandbox };
            PullImageResponse pulled = await PullWithAnyAsync(request, logins, cancellation);
            Image image = await StatusAsync(pulled.ImageRef, cancellation) ?? await StatusAsync(name, cancellation)
                ?? throw new StartException("ErrImagePull", $"image \"{name}\" was pulled but the runtime does not have it");
            string[] users = ofPod.Contains(request.Auth) ? [pod.Namespace, PrivateImages.NameOf(request.Auth)] : [PrivateImages.Everybody];
            await Private.GrantAsync(image.Id, users, cancellation);
            string took = GoDuration.Format(Milliseconds(time.GetElapsedTime(begun)));
            string waited = GoDuration.Format(Milliseconds(time.GetElapsedTime(asked)));
            events.Normal(
                pod, "Pulled", string.Create(CultureInfo.InvariantCulture,
                    $"Successfully pulled image \"{spec.Image}\" in {took} ({waited} including waiting). Image size: {image.Size} bytes."),
                    spec);
            lock (_lock)
            {
                Reset(key);
            }

            return image;
        }
        catch (RpcException e) when (!cancellation.IsCancellationRequested)
        {
            string text = CriClient.Text(e);
            lock (_lock)
            {
                DateTimeOffset now = time.GetSteadyNow();
                _backOff.Next(key, _lastFailure.GetValueOrDefault(key, now), now);
                _lastFailure[key] = now;
                _lastError[key] = text;
            }

            events.Warning(pod, "Failed", $"Failed to pull image \"{spec.Image}\": {text}", spec);
            throw new StartException("ErrImagePull", text);
        }
        finally
        {
            _pulls.Release();
            if (intent is not null)
            {
                await Private.EndAsync(intent);
            }
        }
    }

    private readonly Dictionary<string, DateTimeOffset> _lastFailure = new(StringComparer.Ordinal); // under _lock
    private readonly Dictionary<string, string> _lastError = new(StringComparer.Ordinal); // under _lock

    // The caller holds _lock.
    private void Reset(string key)
    {
        _backOff.Forget(key);
        _lastError.Remove(key);
        _lastFailure.Remove(key);
    }

    private static TimeSpan Milliseconds(TimeSpan t) => TimeSpan.FromMilliseconds(Math.Round(t.TotalMilliseconds));

    private static string CaseHint(string image)
    {
        string[] parts = image.Split('/', 2);
        bool hasHost = parts.Length == 2 && (parts[0] == "localhost" || parts[0].AsSpan().ContainsAny('.', ':'));
        string path = hasHost ? parts[1] : image;
        string repository = (parts.Length == 1 ? "library/" : "") + path.Split(':')[0];
        return repository.Any(char.IsUpper) ? $": repository name ({repository}) must be lowercase" : "";
    }

    private static bool IsValid(string image)
    {
        string name = image.Split('@')[0];
        int colon = name.LastIndexOf(':');
        string path = colon > name.LastIndexOf('/') ? name[..colon] : name;
        return path.Length > 0 && !image.Any(c => char.IsWhiteSpace(c) || char.IsControl(c))
            && path.Split('/').Skip(path.Contains('/', StringComparison.Ordinal) ? 1 : 0)
                .All(p => p.Length > 0 && p.All(c => c is >= 'a' and <= 'z' or >= '0' and <= '9' or '.' or '_' or '-'));
    }

    // Tries each matching credential until one works, or pulls anonymously if none matches. The request keeps the last one.
    private async Task<PullImageResponse> PullWithAnyAsync(
        PullImageRequest request, AuthConfig[] candidates, CancellationToken cancellation)
    {
        for (int i = 0; ; i++)
        {
            request.Auth = candidates.Length > 0 ? candidates[i] : null;
            try
            {
                return await cri.Images.PullImageAsync(request, cancellationToken: cancellation);
            }
            catch (RpcException) when (i + 1 < candidates.Length && !cancellation.IsCancellationRequested)
            {
                // Try the next credential: this lets registry passwords be rotated without an outage.
            }
            catch (RpcException refusal) when (request.Auth is not null && options.RegistryAuthFiles.Any(File.Exists)
                && !cancellation.IsCancellationRequested)
            {
                // containerd uses the node's login for a mirror only if the request has no credentials.
                request.Auth = null;
                try
                {
                    return await cri.Images.PullImageAsync(request, cancellationToken: cancellation);
                }
                catch (RpcException) when (!cancellation.IsCancellationRequested)
                {
                    throw refusal; // The answer to the pod's own credentials says more.
                }
            }
        }
    }

    private async Task<IReadOnlyList<AuthConfig>> OfPodAsync(Pod pod, string image, CancellationToken cancellation)
    {
        RegistryKeyring keyring = new();
        foreach (string name in pod.Spec.Items("imagePullSecrets").Select(r => r.Text("name")).Where(n => n.Length > 0).Distinct())
        {
            try
            {
                KubeObject secret = await objects.GetAsync(Resources.Secrets, pod.Namespace, name, cancellation)
                    ?? throw new JsonException("there is no such secret");
                keyring.Add(secret);
            }
            catch (JsonException e)
            {
                events.Warning(
                    pod, "FailedToRetrieveImagePullSecret",
                    $"Unable to retrieve some image pull secrets ({name}); attempting to pull the image may not succeed: {e.Message}");
            }
        }

        return keyring.Lookup(image);
    }

    // The file is read for each pull, so a new password needs no restart.
    private IReadOnlyList<AuthConfig> OfNode(Pod pod, string image)
    {
        try
        {
            return options.RegistryAuthFiles.FirstOrDefault(File.Exists) is { } file ? DockerConfig.Read(file).Lookup(image) : [];
        }
        catch (FormatException e)
        {
            events.Warning(pod, "FailedToRetrieveImagePullSecret", "Unable to read the node's registry credentials: " + e.Message);
            return [];
        }
    }
}
