using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Upgrades;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Core.Tokens;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>Observes the <see cref="ApiFacts"/>, and performs the steps that go to the API server.</summary>
internal sealed class ApiSteps(KubeClient client, ClusterLayout layout, TimeProvider time)
{
    /// <summary>The annotation with <see cref="NodeFacts.Program"/>.</summary>
    private const string ProgramAnnotation = "kapell.io/program";

    /// <summary>The ConfigMap with <see cref="ApiFacts.ProgramsWithoutNode"/>.</summary>
    private static readonly ObjectKey Programs = new("kube-system", "kapell-programs");

    /// <returns>Empty if no upgrade is under way.</returns>
    public async Task<string> UpgradeOrderAsync(CancellationToken stopping) =>
        (await client.FindAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping))?.Root.Get("data").Text(ProgramFolder.OrderKey) ?? "";

    /// <param name="members">The etcd members, each of which has an API server beside it.</param>
    public async Task<ApiFacts> ObserveAsync(Operation operation, IEnumerable<MemberAnswer> members, CancellationToken stopping)
    {
        Task<string?[]> unready = Task.WhenAll(members.Select(async member =>
        {
            using ClusterClient api = new(layout, "ca", "super-admin", client.Config.Server.Port, new Uri(member.Url).Host);
            return (await api.TryGetAsync("/readyz", stopping)).Good ? null : member.Name;
        }));
        KubeList nodes = await client.ListAsync(Resources.Nodes, "", stopping);
        KubeObject? removed = await client.FindAsync(Resources.ConfigMaps, JoinRights.RemovedNodes, stopping);
        ApiFacts facts = new(
            [.. nodes.Items.Select(static n => new NodeFacts(n.Name, n.IsReady(), n.Annotations.ContainsKey(OwnNode.Machine),
                n.Annotations.GetValueOrDefault(KeyUsers.Annotation, ""), n.Annotations.GetValueOrDefault(ProgramAnnotation, "")))],
            removed?.Root.TextMap("data").ToDictionary(static r => r.Key,
                static r => KubeTime.TryParse(r.Value, out DateTimeOffset at) ? at : DateTimeOffset.MinValue) ?? [],
            await UpgradeOrderAsync(stopping), [.. (await unready).OfType<string>()]);
        if (facts.UpgradeOrder.Length > 0 && await client.FindAsync(Resources.ConfigMaps, Programs, stopping) is { } programs)
        {
            facts = facts with { ProgramsWithoutNode = programs.Root.TextMap("data") };
        }

        if (operation.NeedsClocks)
        {
            HashSet<string> ready = [.. facts.Nodes.Where(static n => n is { IsReady: true, IsMachine: true }).Select(static n => n.Name)];
            facts = facts with { Skew = await new NodeClocks(client, time).ReadSkewAsync(ready, stopping) };
        }

        return operation.NeedsClaims ? facts with { Claims = await LocalClaims.ListWithLostAsync(client, stopping) } : facts;
    }

    /// <returns>A line for the user; empty for none.</returns>
    public async Task<string> PerformAsync(ApiStep step, CancellationToken stopping)
    {
        switch (step)
        {
            case DrainNode drain:
                int moved = await new NodeDrain(client, drain.Name, time).RunAsync(drain.Limit, stopping);
                return $"{drain.Name} takes no new pods; {CountedNoun.Of(moved, "pod")} moved away";
            case RenewSecrets:
                int renewed = await new KeyUsers(client, layout).RenewSecretsAsync(stopping);
                IEnumerable<string> tokens = (await new SecretTokens(client, layout).ListAsync(stopping))
                    .Select(static secret => $"\n  the token in the Secret {secret.Key} ends with the former keys");
                return $"{renewed} secrets are encrypted with the new key{string.Concat(tokens)}";
            case RevokeInvitations:
                int revoked = await new KeyUsers(client, layout).RevokeInvitationsAsync(stopping);
                return revoked == 0 ? "" : $"{CountedNoun.Of(revoked, "invitation")} revoked, which a removed server may know";
            case RevokeNode revoke:
                await client.SetDataAsync(JoinRights.RemovedNodes, revoke.Name, KubeTime.Format(time.GetUtcNow()), stopping);
                await IfNodeExistsAsync(revoke.Name, key => client.DeleteAsync(Resources.Nodes, key, DeleteOptions.None, stopping),
                    stopping);
                return "";
            case PublishKeys publish:
                await new KeyUsers(client, layout).PublishAsync(publish.Mark, stopping);
                List<string> lines = [];
                bool retires = publish.Mark.EndsWith(" " + KeyStep.Retire, StringComparison.Ordinal);
                if (retires && await new SecretTokens(client, layout).ReissueAsync(lines.Add, stopping) is { } fault)
                {
                    lines.Add("warning: " + ProblemException.Show(fault));
                }

                return string.Join('\n', lines);
            case OrderUpgrade order:
                await client.SetDataAsync(ClusterInfo.Key, ProgramFolder.OrderKey, order.Order?.ToString(), stopping);
                return "";
            case ReportProgram report:
                await (await client.FindAsync(Resources.Nodes, new ObjectKey("", report.Node), stopping) is { } node
                    ? client.AnnotateAsync(Resources.Nodes, node.Key, ProgramAnnotation, report.Text, stopping)
                    : client.SetDataAsync(Programs, report.Node, report.Text, stopping));
                return "";
            default:
                throw new ArgumentOutOfRangeException(nameof(step), step, "the API server cannot perform this step");
        }
    }

    private async Task IfNodeExistsAsync(string name, Func<ObjectKey, Task> change, CancellationToken stopping)
    {
        if (await client.FindAsync(Resources.Nodes, new ObjectKey("", name), stopping) is { } node)
        {
            await change(node.Key);
        }
    }
}
