using System.Globalization;
using Kapell.Hosting.Decisions;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Tenants;

/// <summary>Records rotations of the kubeconfigs in a bucket, as names of objects. The next backup may be hours away.</summary>
/// <param name="authorityKey">The key of the cluster's CA, which a restore keeps. Other clusters may share the folder.</param>
internal sealed class RotationMarks(IBucket bucket, string authorityKey)
{
    private readonly string _prefix = $"rotation.{TenantObjects.Digest(authorityKey.Trim())}.";

    public async Task AddAsync(long generation, CancellationToken stopping)
    {
        using MemoryStream content = new("Kubeconfigs of earlier generations are revoked.\n"u8.ToArray());
        await bucket.PutAsync($"{_prefix}{generation}", content, content.Length, stopping);
    }

    /// <returns>0 without a mark.</returns>
    public async Task<long> ReadLastAsync(CancellationToken stopping) => (await bucket.ListAsync(stopping))
        .Where(mark => mark.Name.StartsWith(_prefix, StringComparison.Ordinal))
        .Select(mark => int.TryParse(mark.Name.AsSpan(_prefix.Length), CultureInfo.InvariantCulture, out int generation) ? generation : 0)
        .Append(0).Max();
}
