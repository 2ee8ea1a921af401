using System.Net;
using Kapell.Client;
using Kapell.Controllers.Running;
using Kapell.Machinery;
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
        RestConfig config = new() { Server = new Uri("https://a"), Timeout = TimeSpan.FromDays(1) };
        using ControllerClients clients = new(config, serviceAccounts: true, time, NullLoggerFactory.Instance, _ => issuer);
        using CancellationTokenSource stop = new();
        clients.For("job-controller");
        await clients.PrepareAsync(stop.Token);
        Task renewing = clients.RunAsync(stop.Token);
        time.Advance(TimeSpan.FromDays(1));
        issuer.MayJump.SetResult();
        await issuer.Third.Task.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => renewing);
    }

    [Fact]
    public async Task A_refused_token_is_replaced_before_it_expires()
    {
        using Forgetful server = new();
        RestConfig config = new() { Server = new Uri("https://a") };
        FakeTimeProvider time = new();
        using ControllerClients clients = new(config, serviceAccounts: true, time, NullLoggerFactory.Instance, _ => server);
        using CancellationTokenSource stop = new();
        KubeClient client = clients.For("job-controller");
        await clients.PrepareAsync(stop.Token);
        await Assert.ThrowsAsync<StatusException>(() => client.GetAsync(Resources.Jobs, new ObjectKey("a", "b"), stop.Token));

        Task renewing = clients.RunAsync(stop.Token);
        await server.Second.Task.WaitAsync(TimeSpan.FromMinutes(1), TestContext.Current.CancellationToken);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => renewing);
    }

    /// <summary>Issues tokens, and accepts none.</summary>
    private sealed class Forgetful : HttpMessageHandler
    {
        private int _issued;

        public TaskCompletionSource Second { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (request.Method == HttpMethod.Get)
            {
                return Task.FromResult(new HttpResponseMessage(HttpStatusCode.Unauthorized));
            }

            if (++_issued == 2)
            {
                Second.SetResult();
            }

            StringContent token = new("""{"status":{"token":"t"}}""");
            return Task.FromResult(new HttpResponseMessage(HttpStatusCode.Created) { Content = token });
        }
    }

    /// <summary>Issues tokens. While the second one is on its way, the clock jumps by less than the request may take.</summary>
    private sealed class Issuer(FakeTimeProvider time) : HttpMessageHandler
    {
        private int _count;

        /// <summary>The fake clock may fire no timer for a jump while another thread advances it.</summary>
        public TaskCompletionSource MayJump { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public TaskCompletionSource Third { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            await Task.Yield();
            if (++_count == 2)
            {
                await MayJump.Task;
                time.Advance(TimeSpan.FromHours(2));
            }
            else if (_count == 3)
            {
                Third.SetResult();
            }

            return new HttpResponseMessage(HttpStatusCode.Created) { Content = new StringContent("""{"status":{"token":"t"}}""") };
        }
    }
}
