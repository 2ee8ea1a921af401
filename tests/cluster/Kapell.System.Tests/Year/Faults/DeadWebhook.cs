using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>A webhook for all kinds is down until after the other faults. The API must then be up, so that it can be deleted.</summary>
/// <param name="resources">With <c>*/*</c> the webhook also blocks each status, and the pods' tokens.</param>
internal sealed class DeadWebhook(string name, string resources) : Step(name)
{
    private string Manifest => $$"""
        apiVersion: admissionregistration.k8s.io/v1
        kind: ValidatingWebhookConfiguration
        metadata: {name: dead}
        webhooks:
        - name: dead.year.test
          admissionReviewVersions: [v1]
          sideEffects: None
          clientConfig: {url: "https://127.0.0.1:9/"}
          rules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: ["{{resources}}"]}]
        """;

    public static IEnumerable<Step> Choices(Shape _) => [new DeadWebhook("dead-webhook", "*"), new DeadWebhook("dead-webhook-all", "*/*")];

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster.Servers[0].AttemptAsync(Machine.Apply(Manifest));
        await meanwhile();
        cluster.Chores.Insert(0, () => cluster.Owner.DemandAsync("every API server is up under a dead webhook", async () =>
        {
            string[] nodes = (await cluster.Servers[0].RunAsync("kubectl get nodes -ojsonpath={.items[*].metadata.name}")).Split();
            await Task.WhenAll(cluster.Servers.IntersectBy(nodes, static server => server.Name) // The episode may have removed one.
                .Select(static server => server.RunAsync("kubectl get namespaces")));
            await cluster.Servers[0].RunAsync("kubectl delete validatingwebhookconfiguration dead --ignore-not-found");
        }));

        // A worker with a new address ends until it may register that, and systemd goes on restarting it.
        cluster.Chores.Insert(1, cluster.StartEndedAsync);
    }
}
