using System.Net;

namespace Kapell.Node.Images;

/// <summary>
/// Probes whether an image registry is reachable. Concurrent callers share one probe per registry, and its result is cached for ten
/// seconds.
/// </summary>
internal sealed class RegistryProbe(HttpMessageHandler handler, TimeProvider time) : IDisposable
{
    public static readonly TimeSpan Limit = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan GoodFor = TimeSpan.FromSeconds(10);
    private readonly HttpClient _http = new(handler) { Timeout = Timeout.InfiniteTimeSpan };
    private readonly Lock _gate = new(); // guards _answers
    private readonly Dictionary<string, (long At, Task<string?> Fault)> _answers = new(StringComparer.Ordinal);

    /// <summary>True for a registry that containerd reaches in another way than this probe. It counts as reachable.</summary>
    public Func<string, bool> IsConfigured { get; init; } = static _ => false;

    /// <param name="registry">The registry's name as in image references, such as <c>docker.io</c>.</param>
    /// <returns>Null when the registry answers, else the reason why it cannot be used.</returns>
    public Task<string?> FaultAsync(string registry)
    {
        if (IsConfigured(registry))
        {
            return Task.FromResult<string?>(null);
        }

        lock (_gate)
        {
            if (!_answers.TryGetValue(registry, out (long At, Task<string?> Fault) known)
                || (known.Fault.IsCompleted && time.GetElapsedTime(known.At) > GoodFor))
            {
                _answers[registry] = known = (time.GetTimestamp(), AskAsync(registry));
            }

            return known.Fault;
        }
    }

    public void Dispose() => _http.Dispose();

    private async Task<string?> AskAsync(string registry)
    {
        // containerd also maps docker.io to this host.
        Uri address = new($"https://{(registry == "docker.io" ? "registry-1.docker.io" : registry)}/v2/");
        using CancellationTokenSource limit = new(Limit, time);
        try
        {
            using HttpResponseMessage answer = await _http.GetAsync(address, HttpCompletionOption.ResponseHeadersRead, limit.Token);
            // 401 means reachable: the registry asks for a token, which containerd obtains.
            return answer.IsSuccessStatusCode || answer.StatusCode == HttpStatusCode.Unauthorized ? null
                : $"it answers {(int)answer.StatusCode} {answer.ReasonPhrase}";
        }
        catch (OperationCanceledException)
        {
            return $"no answer in {Limit.TotalSeconds:0} s";
        }
        catch (Exception e) when (e is HttpRequestException or IOException)
        {
            return e.GetBaseException().Message;
        }
    }
}
