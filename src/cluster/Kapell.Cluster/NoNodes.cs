namespace Kapell.Cluster;

/// <summary>The nodes of a control plane that has none, and is reached only on the loopback or through a router.</summary>
internal sealed class NoNodes(string address = "127.0.0.1") : IClusterNodes
{
    public IReadOnlyList<LocalNode> LocalNodes => [];

    public int MirrorPort => 0;

    public Task<string>? PreparingImages => null;

    public Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) =>
        Task.FromResult(wanted.Length > 0 ? wanted : "10.244.0.0/16");

    public string Address(string podRange) => address;

    public string? Gateway(string podRange) => null;

    public Task<string> StartAsync(string podRange, CancellationToken stopping) => Task.FromResult("none");

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
