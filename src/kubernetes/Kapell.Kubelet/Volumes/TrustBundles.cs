using System.Security.Cryptography;
using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Builds the file of a clusterTrustBundle projection (KEP-3257). All projections share one short-lived list of the cluster's bundles,
/// which is also served while the API server is unreachable.
/// </summary>
/// <remarks>Kubernetes: pkg/kubelet/clustertrustbundle</remarks>
/// <param name="client">Null without an API server.</param>
internal sealed class TrustBundles(KubeClient? client, TimeProvider time)
{
    private static readonly TimeSpan FreshFor = TimeSpan.FromSeconds(2);
    private volatile Listed? _listed;

    /// <returns>The selected certificates as PEM, each once and in a stable order; empty if an optional source selects none.</returns>
    /// <exception cref="VolumeException">A required source selects no bundle, or the bundles cannot be read.</exception>
    public async Task<string> GetAsync(JsonElement source, CancellationToken cancellation)
    {
        string name = source.Text("name"), signer = source.Text("signerName");
        LabelSelector selector = source.Has("labelSelector") ? LabelSelector.FromJson(source.Get("labelSelector")) : LabelSelector.Nothing;
        KubeObject[] selected = [.. (await ListAsync(cancellation))
            .Where(b => name.Length > 0 ? b.Name == name : b.Spec.Text("signerName") == signer && selector.Matches(b.Labels))];
        if (selected.Length == 0 && !source.Bool("optional"))
        {
            throw new VolumeException(name.Length > 0 ? $"clustertrustbundle.certificates.k8s.io \"{name}\" not found"
                : "combination of signerName and labelSelector matched zero ClusterTrustBundles");
        }

        return string.Concat(selected.SelectMany(static b => Certificates(b.Spec.Text("trustBundle"))).Distinct()
            .Order(StringComparer.Ordinal));
    }

    // Re-encoding drops comments and normalizes the PEM text, so that duplicate certificates compare equal.
    private static IEnumerable<string> Certificates(string pem)
    {
        for (int at = 0; PemEncoding.TryFind(pem.AsSpan(at), out PemFields found); at += found.Location.End.Value)
        {
            byte[] der = GoBase64.Decode(pem.AsSpan(at)[found.Base64Data].ToString());
            yield return PemEncoding.WriteString("CERTIFICATE", der) + "\n";
        }
    }

    private async Task<IReadOnlyList<KubeObject>> ListAsync(CancellationToken cancellation)
    {
        KubeClient api = client ?? throw new VolumeException("a kubelet without an API server cannot read ClusterTrustBundles");
        Listed? known = _listed;
        if (known is not null && time.GetSteadyNow() - known.At < FreshFor)
        {
            return known.Bundles;
        }

        try
        {
            IReadOnlyList<KubeObject> bundles = (await api.ListAsync(Resources.ClusterTrustBundles, "", cancellation)).Items;
            _listed = new Listed(bundles, time.GetSteadyNow());
            return bundles;
        }
        catch (Exception e) when (e is HttpRequestException or TimeoutException or StatusException { Code: 429 or >= 500 })
        {
            return known?.Bundles ?? throw new VolumeException("failed to list ClusterTrustBundles: " + e.Message);
        }
    }

    private sealed record Listed(IReadOnlyList<KubeObject> Bundles, DateTimeOffset At);
}
