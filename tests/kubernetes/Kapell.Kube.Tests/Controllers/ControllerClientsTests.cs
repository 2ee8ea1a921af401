using System.Net;
using Kapell.Client;
using Kapell.Controllers.Running;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class ControllerClientsTests
{
    [Fact]
    public async Task A_token_that_expires_while_it_is_being_renewed_is_renewed_again()
    {
        FakeTimeProvider time = new();
        using Issuer issuer = new(time);
        RestConfig config = new() { Server = new Uri("https://a"), Timeout = TimeSpan.FromDays(10) };
        using ControllerClients clients = new(config, serviceAccounts: true, time, NullLoggerFactory.Instance, _ => issuer);
        using CancellationTokenSource stop = new();
        clients.For("job-controller");
        await clients.PrepareAsync(stop.Token);
        Task renewing = clients.RunAsync(stop.Token);
        time.Advance(TimeSpan.FromDays(1));
        await issuer.Third.Task.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => renewing);
    }

    /// <summary>Issues tokens. The clock jumps by a day while the second one is on its way.</summary>
    private sealed class Issuer(FakeTimeProvider time) : HttpMessageHandler
    {
        private int _count;

        public TaskCompletionSource Third { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            await Task.Yield();
            if (++_count == 2)
            {
                time.Advance(TimeSpan.FromDays(1));
            }
            else if (_count == 3)
            {
                Third.SetResult();
            }

            return new HttpResponseMessage(HttpStatusCode.Created) { Content = new StringContent("""{"status":{"token":"t"}}""") };
        }
    }
}
