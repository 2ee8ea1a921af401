using System.Text.Json.Nodes;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers.StorageMigrations;
using Kapell.Core.Pods;
using Kapell.Differential.Api;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the storage version migrator with a valid object of each built-in kind.</summary>
public sealed class MigrationTests
{
    [Fact]
    public void Every_stored_kind_is_migrated()
    {
        List<string> failed = [];
        int kinds = 0;
        foreach (JsonObject sample in Samples.Read().DistinctBy(static o => (string?)o["kind"]))
        {
            using FakeCluster cluster = new(StorageMigrationController.Create); // samples such as the LimitRange would affect the others
            string path = FakeCluster.PathFor(sample);
            KubeObject stored = cluster.Ask("POST", path, sample.ToJsonString()).Taken();
            if (stored.ResourceVersion.Length == 0)
            {
                continue; // a review, which is not stored
            }

            string name = $"m{++kinds}", group = stored.ApiVersion.Split('/') is [string named, _] ? named : "";
            cluster.Link.Requests.Clear();
            cluster.Create($"{{apiVersion: storagemigration.k8s.io/v1, kind: StorageVersionMigration, metadata: {{name: {name}}}, "
                + $"spec: {{resource: {{group: '{group}', resource: {path.Split('/')[^1]}}}}}}}");
            cluster.Pass(TimeSpan.FromSeconds(1));
            KubeObject migration = cluster.Get("storageversionmigrations/" + name);
            if (migration.Condition("Succeeded").Text("status") != "True"
                || !cluster.Link.Requests.Any(w => w.StartsWith("PATCH", StringComparison.Ordinal)
                    && w.Contains(path.Split('/')[^1] + "/", StringComparison.Ordinal)))
            {
                failed.Add($"{stored.Kind}: {migration.Status}");
            }
        }

        Assert.True(failed.Count == 0, string.Join('\n', failed));
        Assert.InRange(kinds, 45, int.MaxValue);
    }
}
