using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.FirstLight;

/// <summary>The base of the main end-to-end tests: <c>kapell up</c> with real containers. Each test has a new namespace.</summary>
/// <param name="shared">The shared cluster, or null for a test that disturbs its cluster and so gets its own.</param>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Background)]
public abstract class FirstLightTest(LabCluster? shared) : IAsyncLifetime
{
    protected const string Data = "/var/lib/kapell";
    protected const string Node = "server";
    protected const string NodeAddress = "10.9.0.1";
    protected const string Curl = "curl -sS --noproxy '*' --connect-timeout 5";
    protected const string Up = $"kapell up {MachineLab.StartFlags} --ready-timeout 5m";
    protected const string AsNobody = "setpriv --reuid=65534 --regid=65534 --clear-groups";
    protected const string Nginx = "containers: [{name: a, image: nginx}]";

    private readonly LabCluster _cluster = shared ?? new LabCluster();

    protected string Namespace { get; } = $"t{Guid.NewGuid().ToString()[..8]}";

    private protected MachineLab Lab { get; private set; } = null!;

    private protected KubeClient Client { get; private set; } = null!;

    private protected Shell Machine => Lab.On(Node);

    private protected Kubectl Kubectl => new(Machine, $"-n {Namespace}");

    private protected Kubectl WithoutKubeconfig =>
        new(Machine, $"--kubeconfig /dev/null --server https://127.0.0.1:6443 --certificate-authority {Data}/pki/ca.crt");

    /// <summary>The objects of the test's namespace.</summary>
    private protected ClusterApi Api => new(Client, Namespace);

    /// <summary>The cluster-scoped objects.</summary>
    private protected ClusterApi Cluster => new(Client, "");

    public async ValueTask InitializeAsync()
    {
        try
        {
            (Lab, Client) = await _cluster.OpenAsync();
            await Api.CreateNamespaceAsync();
        }
        catch when (shared is null)
        {
            // A lab outlives the tests' process, so it must go even if the test never starts.
            await _cluster.DisposeAsync();
            throw;
        }
    }

    public async ValueTask DisposeAsync()
    {
        GC.SuppressFinalize(this);
        if (shared is null)
        {
            await _cluster.DisposeAsync();
        }
        else if (Client is not null)
        {
            await Cluster.DeleteAsync(Resources.Namespaces, Namespace);
        }
    }

    protected static string[] Lines(string text) => text.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    protected static Task UntilOutputAsync(TestProcess process, string text) => process.UntilAsync(
        () => Task.FromResult(process.Output.Contains(text, StringComparison.Ordinal)), 3 * Wait.Deadline, text);

    /// <summary>Returns the YAML of a pod with the label <c>app=NAME</c>.</summary>
    /// <param name="spec">The lines of YAML below <c>spec</c>.</param>
    protected static string Pod(string name, string spec, int graceSeconds = 1) => $$"""
        apiVersion: v1
        kind: Pod
        metadata: {name: {{name}}, labels: {app: {{name}} } }
        spec:
          terminationGracePeriodSeconds: {{graceSeconds}}
          {{spec.ReplaceLineEndings("\n  ")}}
        """;

    /// <summary>Creates a <see cref="Pod"/>, and returns it when it is ready.</summary>
    protected async Task<KubeObject> RunPodAsync(string name, string spec, int graceSeconds = 1)
    {
        await Api.CreateAsync(Pod(name, spec, graceSeconds));
        return await Api.UntilReadyAsync(name);
    }
}
