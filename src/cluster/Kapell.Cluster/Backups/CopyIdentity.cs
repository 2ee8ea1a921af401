using System.Net;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Hosting.Decisions;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>Makes a restored data folder another cluster than its original. <see cref="CopyObjects"/> does so for the store.</summary>
internal sealed class CopyIdentity(ClusterLayout layout)
{
    /// <summary>True until the service account tokens in Secrets, which only the original accepts, have been replaced.</summary>
    public bool HasOriginalTokens => File.Exists(TokensFile);

    private string TokensFile => layout.ConfFile("original-tokens");

    private string AddressFile => layout.ConfFile("original-virtual-ip");

    /// <summary>Performs <see cref="ReplaceIdentity"/>. The first start creates the keys that are missing.</summary>
    /// <returns>The names of the flags that the copy lacks, wholly or in part.</returns>
    public IReadOnlyList<string> Replace()
    {
        // Only the key of the stored Secrets stays. It opens nothing but a disk.
        foreach (string restored in ClusterState.KeyFiles.Where(static name => name != ClusterPki.EncryptionFile))
        {
            new SpareCopy(layout.PkiFile(restored)).Delete();
            File.Delete(layout.PkiFile(restored));
        }

        DurableFile.SyncName(layout.PkiFile(ClusterPki.EncryptionFile));

        // The folder may once have been a server of the original.
        File.Delete(layout.PhraseShownFile);
        File.Delete(layout.PkiFile(ClusterLayout.FormerPhrasesName));
        File.Delete(layout.ApiServersFile);
        File.Delete(layout.ConfFile(BackupCopies.SettingsName));
        File.Delete(layout.ConfFile(BackupExpiry.IdsName));

        KeptFlags saved = new(layout);
        IReadOnlyDictionary<string, string> original = saved.Read();
        Dictionary<string, string> kept = CopySettings.Of(original);
        saved.Write(kept);
        PrivateFile.WritePublic(TokensFile, []);
        PrivateFile.WritePublic(AddressFile, Encoding.ASCII.GetBytes(original.GetValueOrDefault(CopySettings.VirtualIp, "")));
        return [.. original.Except(kept).Select(static flag => flag.Key)];
    }

    /// <summary>Deletes what an earlier copy in this folder has noted about its original.</summary>
    public void Forget()
    {
        File.Delete(TokensFile);
        File.Delete(AddressFile);
    }

    /// <summary>Refuses the original's virtual IP, which a configuration file for all machines would give to the copy too.</summary>
    public void RefuseOriginalAddress(string virtualIp)
    {
        if (virtualIp.Length > 0 && File.Exists(AddressFile) && IPAddress.TryParse(File.ReadAllText(AddressFile), out IPAddress? original)
            && original.Equals(IPAddress.Parse(virtualIp)))
        {
            throw new UpException($"this cluster is a copy, and {virtualIp} is the virtual IP of its original",
                $"choose another virtual-ip, or none. If the original is gone for good, remove {AddressFile}");
        }
    }

    /// <summary>
    /// Detaches the specs from which deleted hosted clusters are restored, and marks the tokens as stale. Both are in Secrets, which are
    /// encrypted in the snapshot.
    /// </summary>
    public async Task DetachSecretsAsync(Func<KubeClient> connect, CancellationToken stopping)
    {
        if (!HasOriginalTokens)
        {
            return;
        }

        using KubeClient client = connect();
        await DetachSavedSpecsAsync(client, stopping);
        PrivateFile.WritePublic(layout.StaleTokensFile, []);
        File.Delete(TokensFile);
    }

    private static JsonObject SavedSpecOf(KubeObject secret)
    {
        try
        {
            string text = TenantKeys.EntryOf(secret, TenantKeys.SpecName);
            return text.Length > 0 && JsonNode.Parse(text) is JsonObject spec ? spec : [];
        }
        catch (JsonException)
        {
            return []; // A restore refuses a damaged spec, and says so.
        }
    }

    private static async Task DetachSavedSpecsAsync(KubeClient client, CancellationToken stopping)
    {
        ListOptions ofClusters = new() { LabelSelector = HostedCluster.Label };
        foreach (KubeObject secret in (await client.ListAsync(Resources.Secrets, "", ofClusters, stopping)).Items)
        {
            JsonObject spec = SavedSpecOf(secret);
            string before = spec.ToJsonString();
            CopyObjects.DetachClusterSpec(spec);
            if (spec.ToJsonString() != before)
            {
                JsonObject patch = new() { ["data"] = TenantObjects.SecretData((TenantKeys.SpecName, spec.ToJsonString())) };
                await client.MergeAsync(Resources.Secrets, secret.Key, patch, stopping);
            }
        }
    }
}
