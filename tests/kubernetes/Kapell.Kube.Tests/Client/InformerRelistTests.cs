using System.Net;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Client;

/// <summary>Tests an informer whose API server was restored to an older revision.</summary>
public sealed class InformerRelistTests
{
    [Fact]
    public async Task A_watch_refused_with_too_large_resource_version_is_followed_by_a_consistent_list()
    {
        TaskCompletionSource<string> relisted = new(TaskCreationOptions.RunContinuationsAsynchronously);
        int lists = 0;
        using FakeServer server = new((request, _) =>
        {
            string query = request.RequestUri!.Query;
            if (query.Contains("watch=", StringComparison.Ordinal))
            {
                return FakeServer.Json("""
                    {"kind":"Status","status":"Failure","code":504,"reason":"Timeout","message":"Too large resource version: 9, current: 2"}
                    """, HttpStatusCode.GatewayTimeout);
            }

            if (++lists == 2)
            {
                relisted.SetResult(query);
            }

            return FakeServer.Json("""{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"9"},"items":[]}""");
        });
        using KubeClient client = server.Client(TimeProvider.System);
        InformerFactory informers = new(client, TimeProvider.System, new Prng(1), NullLoggerFactory.Instance);
        informers.For(Resources.Pods);
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(TestContext.Current.CancellationToken);
        Task running = informers.RunAsync(stop.Token);
        Assert.DoesNotContain("resourceVersion", await relisted.Task.WaitAsync(Wait.Deadline, stop.Token),
            StringComparison.Ordinal);
        await stop.CancelAsync();
        await running;
    }
}
