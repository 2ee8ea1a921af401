using k8s;
using k8s.Autorest;
using k8s.Models;
using Kapell.Testing;
using Xunit;

/// <summary>One cluster for all tests of a class, with the operator running beside it.</summary>
public sealed class GreetingCluster : IAsyncLifetime
{
    private readonly CancellationTokenSource _stop = new();
    private Task _operator = Task.CompletedTask;

    public TestCluster Cluster { get; private set; } = null!;

    public IKubernetes Client { get; private set; } = null!;

    public async ValueTask InitializeAsync()
    {
        Cluster = await TestCluster.StartAsync(new TestClusterOptions { Manifests = [Path.Combine(AppContext.BaseDirectory, "greetings.yaml")] });
        Client = new Kubernetes(KubernetesClientConfiguration.BuildConfigFromConfigFile(Cluster.KubeconfigPath));
        _operator = new GreetingOperator(Client).RunAsync(_stop.Token);
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await _operator.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Client.Dispose();
        await Cluster.DisposeAsync();
    }
}

public sealed class GreetingTests(GreetingCluster fixture) : IClassFixture<GreetingCluster>
{
    private readonly TestCluster _cluster = fixture.Cluster;
    private readonly IKubernetes _client = fixture.Client;

    [Fact]
    public async Task A_greeting_runs_one_job()
    {
        string space = await _cluster.CreateNamespaceAsync();
        _cluster.Rules.ForImage("greeter", "exit=0,after=1s"); // simulated containers of this image succeed after 1 s
        await _cluster.ApplyAsync("{apiVersion: example.com/v1, kind: Greeting, metadata: {name: hello}, spec: {to: world}}", space);
        V1Job job = await _cluster.UntilAsync(() => _client.BatchV1.ReadNamespacedJobAsync("hello", space), j => j.Status.CompletionTime is not null);
        Assert.Equal(1, job.Status.Succeeded);
    }

    [Fact]
    public async Task Deleting_a_greeting_deletes_its_job()
    {
        string space = await _cluster.CreateNamespaceAsync();
        await _cluster.ApplyAsync("{apiVersion: example.com/v1, kind: Greeting, metadata: {name: bye}, spec: {to: world}}", space);
        await _cluster.UntilAsync(() => _client.BatchV1.ListNamespacedJobAsync(space), jobs => jobs.Items.Count == 1);
        await _client.CustomObjects.DeleteNamespacedCustomObjectAsync("example.com", "v1", space, "greetings", "bye");
        await _cluster.UntilAsync(() => _client.BatchV1.ListNamespacedJobAsync(space), jobs => jobs.Items.Count == 0);
    }

    [Fact]
    public async Task A_greeting_without_a_recipient_is_refused()
    {
        string space = await _cluster.CreateNamespaceAsync();
        HttpOperationException e = await Assert.ThrowsAsync<HttpOperationException>(() => _client.CustomObjects.CreateNamespacedCustomObjectAsync(
            new { apiVersion = "example.com/v1", kind = "Greeting", metadata = new { name = "nobody" }, spec = new { } }, "example.com", "v1", space, "greetings"));
        Assert.Contains("spec.to: Required value", e.Response.Content);
    }
}
