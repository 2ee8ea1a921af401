using System.Text.Json.Nodes;
using Kapell.Cluster.Backups;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class CopyGroupsTests
{
    [Fact]
    public async Task A_released_volume_does_not_stand_in_for_the_claim_of_its_name()
    {
        LocalClaim[] live = [Claim("data"), Claim("wal")];
        LocalClaim[] released = Array.ConvertAll(live, static claim => claim with { Volume = "old-" + claim.Volume });
        CopyGroups groups = new([.. released, .. live], live, new([Pod("db", "data", "wal")], []), Kubelet("data", "wal"));

        Assert.Equal(["old-data", "old-wal", "data wal", "data wal"], await GroupsOfEachAsync(groups));
    }

    [Fact]
    public async Task A_claim_that_is_left_out_ties_its_pods_claims_together()
    {
        LocalClaim[] wanted = [Claim("dumps"), Claim("photos"), Claim("wiki")];
        ClaimUsers users = new([Pod("photos", "photos", "media"), Pod("wiki", "wiki", "media")], [Pod("of dump", "wiki", "dumps")]);

        // The kubelet names no companions of an empty volume, here photos.
        CopyGroups groups = new(wanted, [.. wanted, Claim("media")], users,
            static claim => Task.FromResult<string[]?>(claim.Volume == "wiki" ? ["media", "photos", "wiki"] : []));

        Assert.Equal(Enumerable.Repeat("dumps photos wiki", 3), await GroupsOfEachAsync(groups));
    }

    [Fact]
    public async Task A_group_follows_mounts_and_planned_pods_in_turn()
    {
        // The pod that has mounted a and b is no longer in the API.
        LocalClaim[] claims = [Claim("a"), Claim("b"), Claim("c"), Claim("other")];
        CopyGroups groups = new(claims, claims, new([], [Pod("of dump", "b", "c")]), Kubelet("a", "b"));

        Assert.Equal(["a b c", "a b c", "a b c", "other"], await GroupsOfEachAsync(groups));
    }

    [Fact]
    public void Each_claim_that_is_copied_with_another_has_a_period()
    {
        Dictionary<string, CopyPeriod> periods =
            new() { ["shop/db"] = new("1m"), ["shop/cache"] = new("never"), ["shop/wiki"] = new("1h") };
        KubeObject[] pods = [Pod("c", "photos", "wiki", "dumps"), Pod("b", "cache", "photos"), Pod("a", "db", "cache"), Pod("d", "other")];

        CopyPeriod.Spread(periods, ["shop/db", "shop/wiki"], pods);

        Assert.Equal(["shop/cache never", "shop/db 1m", "shop/dumps 1m", "shop/photos 1m", "shop/wiki 1h"],
            periods.Select(static period => $"{period.Key} {period.Value.Text}").Order(StringComparer.Ordinal));
    }

    private static LocalClaim Claim(string name) => new($"shop/{name}", name, "one", IsProvisioned: true);

    private static Func<LocalClaim, Task<string[]?>> Kubelet(params string[] mounted) =>
        claim => Task.FromResult<string[]?>(mounted.Contains(claim.Volume) ? mounted : []);

    private static KubeObject Pod(string name, params string[] claims)
    {
        static JsonNode VolumeOf(string claim) =>
            new JsonObject { ["name"] = claim, ["persistentVolumeClaim"] = new JsonObject { ["claimName"] = claim } };
        return KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["namespace"] = "shop", ["name"] = name },
            ["spec"] = new JsonObject { ["volumes"] = new JsonArray([.. claims.Select(VolumeOf)]) },
        });
    }

    private static async Task<List<string>> GroupsOfEachAsync(CopyGroups groups)
    {
        List<string> found = [];
        foreach (LocalClaim first in groups.Wanted)
        {
            (LocalClaim[] group, _) = await groups.OfAsync(first, (await groups.MountedWithAsync(first))!);
            found.Add(string.Join(' ', group.Select(static claim => claim.Volume).Order(StringComparer.Ordinal)));
        }

        return found;
    }
}
