using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Changes or deletes a ConfigMap that running pods have mounted.</summary>
internal sealed class ConfigMapEdit(string verb, string command) : Act($"{verb}-configmap", isInterrupted: false)
{
    protected override string[] LaterCommands => [Canary.Configure("edited")];

    public static IEnumerable<Step> Choices(Shape _) =>
    [
        new ConfigMapEdit("change", Canary.Configure("changed")),
        new ConfigMapEdit("prune", "kubectl delete configmap canary --ignore-not-found"),
    ];

    protected override string[] Commands(YearCluster cluster) => [command];
}
