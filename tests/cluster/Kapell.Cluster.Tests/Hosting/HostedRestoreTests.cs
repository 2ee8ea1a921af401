using Kapell.Cli.Hosted;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;
using static Kapell.Cluster.Tests.Hosting.ManagingCluster;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary><c>kapell restore --hosted</c> from a backup without volumes. The system's <c>HostingTests</c> have one with volumes.</summary>
[Collection(nameof(ManagingCluster))]
public sealed class HostedRestoreTests
{
    private static readonly CancellationToken None = CancellationToken.None;

    [Fact]
    public async Task A_cluster_comes_from_its_bucket_with_its_labels_and_one_without_a_bucket_is_named()
    {
        SortedDictionary<string, byte[]> bucket = [];
        await using ManagingCluster lost = await StartAsync(bucket), next = await StartAsync(bucket);
        await lost.Cluster.ApplyAsync(
            "apiVersion: v1\nkind: Secret\nmetadata: {name: s3}\nstringData: {AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: key}", Space);
        KubeClient user = await lost.CreateAsync("b", "{memory: 700Mi, backup: {bucket: 'https://localhost/b', secret: s3}}");
        await user.CreateAsync(Resources.ConfigMaps, "default", Named("kept"), None);
        await lost.MergeAsync(HostedCluster.Resource, Key("b"), new { metadata = new { labels = new { team = "blue" } } });
        string kubeconfig = await lost.RunAsync("kubeconfig b");
        await lost.Cluster.ApplyAsync("apiVersion: kapell.io/v1alpha1\nkind: Cluster\nmetadata: {name: a}\nspec: {volume: gone}", Space);
        await lost.Cluster.ApplyAsync(PurgeTests.NodeClaim("gone", isFilled: true), Space);
        await lost.RunAsync("sleep b");
        await Wait.UntilAsync(() => !lost.Pods.Running.Any());

        Assert.Contains("clusters/b was not restored: the namespace's kapell.io/egress", await RestoreAsync(isDryRun: true));
        Dictionary<string, string> annotations = new() { [EgressRelay.Annotation] = "localhost:443" };
        await lost.MergeAsync(Resources.Namespaces, new("", Space), new { metadata = new { annotations } });
        Assert.Contains("kapell cluster rotate NAME -n team", await RestoreAsync(isDryRun: true));
        Assert.Empty((await next.Client.ListAsync(HostedCluster.Resource, Space, None)).Items);

        Assert.Matches("clusters/a was not restored: .*--backup-volumes\nclusters/b: from https://localhost/b/", await RestoreAsync());
        KubeObject restored = (await next.UntilAsync("b", Phases.Ready)).Object;
        Assert.Equal(("blue", "700Mi"), (restored.Labels["team"], restored.Spec.Text("memory")));
        Assert.Contains(annotations.Single(), (await next.Client.GetAsync(Resources.Namespaces, new("", Space), None)).Annotations);
        user = next.Connect(kubeconfig);
        await SucceedsAsync(() => user.GetAsync(Resources.ConfigMaps, new("default", "kept"), None));
        Assert.Contains("clusters/b exists", await RestoreAsync());

        // A node's claim comes back without its store. Being empty, it must not say that it has the earlier files.
        KubeObject claim = await next.Client.GetAsync(Resources.PersistentVolumeClaims, Key("gone-n1"), None);
        Assert.True(KubeTime.TryParse(NodeClaims.SinceOf(claim), out DateTimeOffset since) && since.Year > 2020);

        // The lost cluster's API server stands for the one that a restore starts on a backup.
        async Task<string> RestoreAsync(bool isDryRun = false)
        {
            using TestFolder folder = new();
            using StringWriter output = new();
            TimeProvider time = TimeProvider.System;
            using BackupVolumes files = new(folder.Path, "", "", isSaved: static _ => false, new VolumeProgress(time, null), output);
            ClaimRestore ClaimsOf(BackupObjects saved) =>
                new(saved, next.Client, files, new(next.Client, new ClusterLayout(folder.Path), time), "one", time, isDryRun)
                {
                    AllowsEmptyHosted = true,
                };
            BackupCopier copy = HostedRestore.Copier(isDryRun, _ => new Up.MemoryBucket(bucket), time);
            await copy(lost.Client, next.Client, ClaimsOf, new RestoreReport(output), None);
            return output.ToString();
        }
    }
}
