using System.Collections.Concurrent;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Volumes;

/// <summary>Caches the service account tokens of this node's pods, and renews each after 80 % of its lifetime or 24 hours.</summary>
/// <remarks>Kubernetes: pkg/kubelet/token/token_manager.go</remarks>
internal sealed class TokenCache(IObjectSource objects, SavedTokens saved, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan AgeMax = TimeSpan.FromHours(24), SkewMax = TimeSpan.FromMinutes(1);

    /// <summary>How long a pod that has a token waits for the next one. A later answer is kept for the next call.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(5);
    private readonly ConcurrentDictionary<string, Token> _tokens = new(StringComparer.Ordinal);

    /// <exception cref="VolumeException">The token request failed, and no unexpired token is cached.</exception>
    public async Task<string> GetAsync(Pod pod, string audience, long seconds, CancellationToken cancellation) =>
        (await TimedAsync(pod, audience, seconds, cancellation)).Text;

    /// <summary>Returns a token and its expiry time.</summary>
    /// <exception cref="VolumeException">The token request failed, and no unexpired token is cached.</exception>
    public async Task<(string Text, DateTimeOffset EndsAt)> TimedAsync(Pod pod, string audience, long seconds,
        CancellationToken cancellation)
    {
        string key = $"{pod.Uid}/{audience}/{seconds}";
        DateTimeOffset now = time.GetUtcNow();
        Token? held = _tokens.GetValueOrDefault(key);

        // A token from the future comes from a clock that is, or was, ahead. The API server refuses it once that clock is right.
        if (held is not null && now < held.RenewAt && held.IssuedAt - now < SkewMax)
        {
            return (held.Text, held.EndsAt);
        }

        try
        {
            Task<Token> asking = AskAsync(pod, audience, seconds, now, cancellation);
            Token fresh = held is null ? await asking : await RenewAsync(key, held, asking).WaitAsync(Patience, time, cancellation);
            _tokens[key] = fresh;
            if (audience.Length == 0)
            {
                saved.Save(pod, seconds, fresh.Text);
            }

            return (fresh.Text, fresh.EndsAt);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or TimeoutException && held is not null && now < held.EndsAt)
        {
            Log.TaskFailed(log, $"renewing the token of {pod.FullName}; the old one is good until {held.EndsAt:u}", e.Message);
            return (held.Text, held.EndsAt);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or TimeoutException)
        {
            bool mayBeWebhook = e is StatusException { Code: 500 or 504 } or TimeoutException;
            if (mayBeWebhook && audience.Length == 0 && saved.Read(pod, seconds) is { } last)
            {
                Log.TaskFailed(log, $"requesting a token for {pod.FullName}, which keeps its last one", e.Message);
                _tokens.TryAdd(key, new Token(last, IssuedAt: now, RenewAt: now, EndsAt: now));
                return (last, now);
            }

            throw new VolumeException($"failed to fetch token: {e.Message}");
        }
    }

    public void Forget(string uid)
    {
        foreach (string key in _tokens.Keys.Where(k => k.StartsWith(uid + "/", StringComparison.Ordinal)))
        {
            _tokens.TryRemove(key, out _);
        }
    }

    private async Task<Token> RenewAsync(string key, Token held, Task<Token> asking)
    {
        Token fresh = await asking;
        _tokens.TryUpdate(key, fresh, held); // not if the pod is gone
        return fresh;
    }

    private async Task<Token> AskAsync(Pod pod, string audience, long seconds, DateTimeOffset now, CancellationToken cancellation)
    {
        JsonObject spec = new()
        {
            ["expirationSeconds"] = seconds, ["audiences"] = audience.Length > 0 ? new JsonArray(audience) : new JsonArray(),
            ["boundObjectRef"] = new JsonObject { ["kind"] = "Pod", ["apiVersion"] = "v1", ["name"] = pod.Name, ["uid"] = pod.Uid },
        };
        string account = pod.Spec.Text("serviceAccountName") is { Length: > 0 } name ? name : "default";
        JsonObject request = new()
        {
            ["kind"] = "TokenRequest", ["apiVersion"] = "authentication.k8s.io/v1", ["metadata"] = new JsonObject(), ["spec"] = spec,
        };
        JsonObject answer = await objects.TokenAsync(pod.Namespace, account, request, cancellation);
        string text = (string?)answer["status"]?["token"]
            ?? throw new VolumeException("failed to fetch token: the server's answer has no token");
        bool says = DateTimeOffset.TryParse((string?)answer["status"]?["expirationTimestamp"], CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal, out DateTimeOffset end);
        DateTimeOffset endsAt = says ? end : now.PlusSeconds(seconds);
        TimeSpan usedFor = (endsAt - now) * 0.8;
        DateTimeOffset renewAt = now.Plus(usedFor < AgeMax ? usedFor : AgeMax);
        bool isDated = KubeTime.TryParse((string?)answer["metadata"]?["creationTimestamp"] ?? "", out DateTimeOffset issuedAt);
        return new Token(text, isDated ? issuedAt : now, renewAt, endsAt);
    }

    private sealed record Token(string Text, DateTimeOffset IssuedAt, DateTimeOffset RenewAt, DateTimeOffset EndsAt)
    {
        public override string ToString() => $"token until {EndsAt:u}";
    }
}
