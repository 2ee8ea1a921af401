using System.Collections.Concurrent;
using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Obtains and refreshes the keys and certificates of podCertificate projections through PodCertificateRequests (KEP-4317). Each call
/// takes one step and never waits for the signer. Keys are held in memory, so a restarted kubelet requests new certificates.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/podcertificate</remarks>
/// <param name="client">Null without an API server.</param>
[SupportedOSPlatform("linux")]
internal sealed class PodCertificates(KubeClient? client, string nodeName, KubeletEvents events, TimeProvider time)
{
    private static readonly TimeSpan RetryRefusedAfter = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan OverdueAfter = TimeSpan.FromMinutes(10);

    // Only the pod's own worker uses an entry.
    private readonly ConcurrentDictionary<(string Pod, string Volume, int Source), Entry> _entries = new();

    /// <summary>Returns the current key and certificate chain as PEM. The previous ones are kept while a refresh is under way.</summary>
    /// <param name="index">The projection's index among the volume's sources.</param>
    /// <exception cref="VolumeException">No certificate has been issued yet; the message says why.</exception>
    public async Task<(string Key, string Chain)> GetAsync(Pod pod, string volume, int index, JsonElement source,
        CancellationToken cancellation)
    {
        if (client is null || pod.IsStatic)
        {
            throw new VolumeException("a static pod cannot get a podCertificate");
        }

        Entry entry = _entries.GetOrAdd((pod.Uid, volume, index), static _ => new Entry());
        string problem = "";
        if (entry.Issued is null || time.GetUtcNow() >= entry.Issued.RefreshAt)
        {
            try
            {
                problem = await StepAsync(client, pod, source, entry, cancellation);
            }
            catch (Exception e) when (e is StatusException or HttpRequestException or TimeoutException or CryptographicException)
            {
                problem = "failed to request a pod certificate: " + e.Message;
            }
        }

        Credential issued = entry.Issued ?? throw new VolumeException(problem);
        if (problem.Length > 0 && time.GetUtcNow() is var now && (now >= issued.EndsAt || now - issued.RefreshAt >= OverdueAfter))
        {
            events.Warning(pod, now >= issued.EndsAt ? "CertificateExpired" : "CertificateOverdueForRefresh",
                $"The pod certificate of volume \"{volume}\" was not refreshed: {problem}");
        }

        return (issued.Key, issued.Chain);
    }

    public void Forget(string uid)
    {
        foreach ((string, string, int) key in _entries.Keys.Where(k => k.Pod == uid))
        {
            _entries.TryRemove(key, out _);
        }
    }

    /// <returns>Why the new certificate has not been issued; empty once it has.</returns>
    private async Task<string> StepAsync(KubeClient api, Pod pod, JsonElement source, Entry entry, CancellationToken cancellation)
    {
        if (entry.Refusal is (string why, DateTimeOffset until) && time.GetSteadyNow() < until)
        {
            return why;
        }

        string waiting = $"the pod certificate is not issued yet: waiting for the signer {source.Text("signerName")}";
        KubeObject? request = entry.Request.Length == 0 ? null : await FindAsync(api, pod.Namespace, entry.Request, cancellation);
        if (request is null)
        {
            // The key of an unanswered request is reused: generating an RSA key on every retry would take seconds of CPU.
            entry.Key ??= PodKey.Generate(source.Text("keyType"));
            entry.Request = await CreateAsync(api, pod, source, entry.Key, cancellation);
            return waiting;
        }

        JsonElement verdict = request.Status.Items("conditions")
            .FirstOrDefault(static c => c.Text("type") is "Issued" or "Denied" or "Failed" && c.Text("status") == "True");
        if (verdict.ValueKind != JsonValueKind.Object)
        {
            return waiting;
        }

        PodKey key = entry.Key!; // not null: set before the request was created
        (entry.Key, entry.Request) = (null, "");
        if (verdict.Text("type") == "Issued" && KubeTime.TryParse(request.Status.Text("beginRefreshAt"), out DateTimeOffset refreshAt)
            && KubeTime.TryParse(request.Status.Text("notAfter"), out DateTimeOffset endsAt))
        {
            entry.Issued = new Credential(key.Pem, request.Status.Text("certificateChain"), refreshAt, endsAt);
            return "";
        }

        string refusal = $"the PodCertificateRequest to {source.Text("signerName")} has no certificate: {verdict.Text("type")}, "
            + $"reason \"{verdict.Text("reason")}\", message \"{verdict.Text("message")}\"";
        entry.Refusal = (refusal, time.GetSteadyNow() + RetryRefusedAfter);
        return refusal;
    }

    // The request is read with a list: the node authorizer refuses a get until its own watch has seen the new request.
    private async Task<KubeObject?> FindAsync(KubeClient api, string ns, string name, CancellationToken cancellation)
    {
        ListOptions own = new() { FieldSelector = $"spec.nodeName={nodeName},metadata.name={name}" };
        return (await api.ListAsync(Resources.PodCertificateRequests, ns, own, cancellation)).Items is [var found, ..] ? found : null;
    }

    private async Task<string> CreateAsync(KubeClient api, Pod pod, JsonElement source, PodKey key, CancellationToken cancellation)
    {
        KubeObject node = await api.GetAsync(Resources.Nodes, new ObjectKey("", nodeName), cancellation);
        string name = pod.Spec.Text("serviceAccountName") is { Length: > 0 } given ? given : "default";
        KubeObject account = await api.GetAsync(Resources.ServiceAccounts, new ObjectKey(pod.Namespace, name), cancellation);
        JsonObject spec = new()
        {
            ["signerName"] = source.Text("signerName"), ["podName"] = pod.Name, ["podUID"] = pod.Uid,
            ["serviceAccountName"] = account.Name, ["serviceAccountUID"] = account.Uid, ["nodeName"] = nodeName, ["nodeUID"] = node.Uid,
            ["stubPKCS10Request"] = Convert.ToBase64String(key.Request),
        };
        if (source.Has("maxExpirationSeconds"))
        {
            spec["maxExpirationSeconds"] = source.Long("maxExpirationSeconds");
        }

        if (source.Has("userAnnotations"))
        {
            spec["unverifiedUserAnnotations"] = JsonObject.Create(source.Get("userAnnotations"));
        }

        JsonObject owner = new() { ["apiVersion"] = "v1", ["kind"] = "Pod", ["name"] = pod.Name, ["uid"] = pod.Uid };
        JsonObject request = new()
        {
            ["apiVersion"] = "certificates.k8s.io/v1", ["kind"] = "PodCertificateRequest", ["spec"] = spec,
            ["metadata"] = new JsonObject { ["generateName"] = "req-", ["ownerReferences"] = new JsonArray(owner) },
        };
        return (await api.CreateAsync(Resources.PodCertificateRequests, pod.Namespace, request, cancellation)).Name;
    }

    private sealed record Credential(string Key, string Chain, DateTimeOffset RefreshAt, DateTimeOffset EndsAt)
    {
        public override string ToString() => $"credential until {EndsAt:u}";
    }

    private sealed class Entry
    {
        public Credential? Issued { get; set; }

        /// <summary>The key that a certificate is being requested for.</summary>
        public PodKey? Key { get; set; }

        /// <summary>The name of the unanswered PodCertificateRequest; empty if there is none.</summary>
        public string Request { get; set; } = "";

        /// <summary>The signer's last refusal, and the earliest time of the next request.</summary>
        public (string Message, DateTimeOffset Until)? Refusal { get; set; }
    }
}
