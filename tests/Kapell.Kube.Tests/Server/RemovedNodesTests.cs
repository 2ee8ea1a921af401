using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.ApiServer.Authentication;
using Kapell.Base;
using Kapell.Machinery;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that a removed node's certificate never passes because the list of removed nodes is unknown.</summary>
public sealed class RemovedNodesTests : IObjectLookup, IDisposable
{
    private const string Refusal = "node n was removed from the cluster at 2026-01-02T00:00:00Z";
    private static readonly KubeObject Removed = YamlObject.Of("{metadata: {name: a}, data: {'n': '2026-01-02T00:00:00Z'}}");
    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 1, 3, 0, 0, 0, TimeSpan.Zero));
    private readonly X509Certificate2 _certificate;
    private readonly RemovedNodes _nodes;
    private Task<KubeObject?> _answer = Task.FromResult<KubeObject?>(null);
    private int _reads;

    public RemovedNodesTests()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        _certificate = new CertificateRequest("CN=system:node:n", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(_time.GetUtcNow().AddDays(-2), _time.GetUtcNow().AddDays(2));
        _nodes = new RemovedNodes(this, _time);
    }

    public void Dispose() => _certificate.Dispose();

    ValueTask<KubeObject?> IObjectLookup.FindAsync(string group, string resource, ObjectKey key, CancellationToken cancellation)
    {
        _reads++;
        return new ValueTask<KubeObject?>(_answer);
    }

    [Fact]
    public async Task A_request_during_the_first_read_waits_for_the_list()
    {
        TaskCompletionSource<KubeObject?> slow = new();
        _answer = slow.Task;
        Task<string?> first = FaultAsync(), second = FaultAsync();
        slow.SetResult(Removed);
        Assert.Equal((Refusal, Refusal), (await first, await second));
    }

    [Fact]
    public async Task A_failed_read_is_repeated_by_the_next_request()
    {
        Assert.Null(await FaultAsync());
        _time.Advance(TimeSpan.FromSeconds(6));
        _answer = Task.FromException<KubeObject?>(new StatusException(Status.ServiceUnavailable("no store")));
        await Assert.ThrowsAsync<StatusException>(FaultAsync);
        _answer = Task.FromResult<KubeObject?>(Removed);
        Assert.Equal((Refusal, Refusal, 3), (await FaultAsync(), await FaultAsync(), _reads));
    }

    [Fact]
    public async Task Other_requests_use_the_previous_list_during_a_refresh()
    {
        Assert.Null(await FaultAsync());
        _time.Advance(TimeSpan.FromSeconds(6));
        TaskCompletionSource<KubeObject?> slow = new();
        _answer = slow.Task;
        Task<string?> refreshing = FaultAsync();
        Assert.True(FaultAsync().IsCompletedSuccessfully);
        slow.SetResult(Removed);
        Assert.Equal((Refusal, Refusal, 2), (await refreshing, await FaultAsync(), _reads));
    }

    private Task<string?> FaultAsync() =>
        _nodes.FaultOfAsync(_certificate, CertificateSubject.Of(_certificate), CancellationToken.None).AsTask();
}
