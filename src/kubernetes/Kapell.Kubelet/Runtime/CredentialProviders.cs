using System.Collections.Concurrent;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Runtime;

/// <summary>Runs the credential provider plugins for an image, and caches each response by its cacheKeyType and cacheDuration.</summary>
/// <remarks>Kubernetes: pkg/credentialprovider/plugin</remarks>
internal sealed class CredentialProviders(IReadOnlyList<CredentialProvider> providers, HostPrograms programs, TimeProvider time,
    ILogger log)
{
    private readonly ConcurrentDictionary<(string Provider, string Scope), (RegistryKeyring Keyring, DateTimeOffset Until)> _cache = new();

    /// <summary>
    /// Returns the credentials for an image. A failing provider is logged and skipped: the image may be public, or another provider may
    /// have credentials.
    /// </summary>
    public async Task<IReadOnlyList<AuthConfig>> LookupAsync(string image, CancellationToken cancellation)
    {
        string repository = ImageName.Repository(image);
        List<AuthConfig> found = [];
        foreach (CredentialProvider provider in providers.Where(p => p.Patterns.Any(m => RegistryKeyring.Matches(m, repository))))
        {
            try
            {
                found.AddRange((Cached(provider, repository) ?? await AskAsync(provider, repository, cancellation)).Lookup(repository));
            }
            catch (Exception e) when (e is IOException or FormatException or JsonException)
            {
                // Do not log the JSON parser's message: it may quote the response, including a password.
                Log.TaskFailed(log, $"asking {provider.Name} for credentials", e is JsonException ? "its answer is not JSON" : e.Message);
            }
        }

        return found;
    }

    private RegistryKeyring? Cached(CredentialProvider provider, string repository)
    {
        foreach (var expired in _cache.Where(e => e.Value.Until <= time.GetSteadyNow()))
        {
            _cache.TryRemove(expired);
        }

        return ((string[])[repository, repository.Split('/')[0], ""]).Select(
            scope => _cache.GetValueOrDefault((provider.Name, scope)).Keyring)
            .FirstOrDefault(static k => k is not null);
    }

    private async Task<RegistryKeyring> AskAsync(CredentialProvider provider, string repository, CancellationToken cancellation)
    {
        JsonObject request = new() { ["apiVersion"] = provider.ApiVersion, ["kind"] = "CredentialProviderRequest", ["image"] = repository };
        using JsonDocument document = JsonDocument.Parse(
            await programs.RunAsync(provider.Name, provider.Arguments, cancellation, request.ToJsonString() + "\n", provider.Variables));
        JsonElement answer = document.RootElement;
        if (answer.Text("kind") != "CredentialProviderResponse" || answer.Text("apiVersion") != provider.ApiVersion)
        {
            throw new FormatException($"its answer is not a CredentialProviderResponse of {provider.ApiVersion}");
        }

        string scope = answer.Text("cacheKeyType") switch
        {
            "Image" => repository,
            "Registry" => repository.Split('/')[0],
            "Global" => "",
            _ => throw new FormatException("its cacheKeyType is not one of Image, Registry, Global"),
        };
        RegistryKeyring keyring = new();
        keyring.AddAll(answer.Get("auth"));
        TimeSpan keep = answer.Text("cacheDuration") is { Length: > 0 } own ? GoDuration.Parse(own) : provider.CacheFor;
        _cache[(provider.Name, scope)] = (keyring, time.GetSteadyNow().Plus(keep));
        return keyring;
    }
}
