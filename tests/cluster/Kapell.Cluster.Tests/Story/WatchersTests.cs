using System.Net;
using Kapell.Client;
using Kapell.Story.Answers;
using Kapell.Story.History;
using Kapell.Story.Watching;
using Kapell.Testing;
using Kapell.TestKit;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Cluster.Tests.Story;

public sealed class WatchersTests : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kapell-watchers-");
    private readonly TestClock _clock = new();

    public void Dispose() => _folder.Delete(recursive: true);

    [Fact]
    public async Task An_object_that_is_deleted_while_a_watch_cannot_resume_ends_although_another_resource_cannot_be_listed()
    {
        using Server server = new();
        using KubeClient client = new(new RestConfig { Server = new Uri("https://server.invalid") }, server, _clock);
        using WriterLookups writers = new(client, "", _clock);
        using CancellationTokenSource stop = new();
        HistoryFolder history = new(_folder.FullName, HistoryLimits.Usual, _clock);
        Task running = new Watchers(client, history, writers, _clock, NullLogger.Instance).RunAsync(stop.Token);
        await UntilAsync(history, "gone kept");
        IReadOnlyList<Gap> GapsOf(string resource) => history.Gaps.Between(default, DateTimeOffset.MaxValue, "", resource);
        server.Expiry.SetResult();
        await UntilAsync(history, "kept");
        Assert.Equal(Gap.Expired, Assert.Single(GapsOf("configmaps")).Cause);
        Assert.EndsWith(": secrets could not be listed", Assert.Single(GapsOf("secrets")).Text, StringComparison.Ordinal);
        Assert.Empty(GapsOf("pods"));
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
    }

    private Task UntilAsync(HistoryFolder history, string names)
    {
        string? Recorded() => history.Begin is null ? null
            : string.Join(' ', new Historian(history).At(Scope.All, _clock.GetUtcNow()).Select(static r => r.Place.Name).Order());
        return Wait.AdvancingAsync(
            () => _clock.Jump(TimeSpan.FromSeconds(5)), () => Task.FromResult(Recorded() == names), Recorded, paceMilliseconds: 20, names);
    }

    /// <summary>
    /// A fake API server. After <see cref="Expiry"/> the first ConfigMap watch has expired and one ConfigMap is deleted. Secrets can never
    /// be listed.
    /// </summary>
    private sealed class Server : HttpMessageHandler
    {
        public TaskCompletionSource Expiry { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            (string path, string query) = (request.RequestUri!.AbsolutePath, request.RequestUri.Query);
            if (query.Contains("watch=", StringComparison.Ordinal))
            {
                bool isFirst = query.Contains("resourceVersion=5", StringComparison.Ordinal);
                await (isFirst ? Expiry.Task : new TaskCompletionSource().Task).WaitAsync(cancellationToken);
                return Failure(410);
            }

            bool isLate = Expiry.Task.IsCompleted;
            return path switch
            {
                "/api/v1" => Answer(200, """
                    {"resources": [{"name": "pods", "verbs": ["list", "watch"]}, {"name": "secrets", "verbs": ["list", "watch"]},
                      {"name": "configmaps", "verbs": ["list", "watch"]}]}
                    """),
                "/apis" => Answer(200, "{}"),
                "/api/v1/pods" => List(1),
                "/api/v1/secrets" => Failure(403),
                "/api/v1/configmaps" => isLate ? List(9, "kept") : List(5, "gone", "kept"),
                _ => Failure(404),
            };
        }

        private static HttpResponseMessage List(int revision, params string[] names) => Answer(200, $$"""
            {"kind": "List", "metadata": {"resourceVersion": "{{revision}}"}, "items": [{{string.Join(',', names.Select(Item))}}]}
            """);

        private static string Item(string name) => $$"""{"metadata": {"name": "{{name}}", "uid": "{{name}}", "resourceVersion": "2"} }""";

        private static HttpResponseMessage Failure(int code) =>
            Answer(code, $$"""{"kind": "Status", "status": "Failure", "code": {{code}}, "reason": "{{(HttpStatusCode)code}}"}""");

        private static HttpResponseMessage Answer(int code, string json) =>
            new((HttpStatusCode)code) { Content = new StringContent(json, System.Text.Encoding.UTF8, "application/json") };
    }
}
