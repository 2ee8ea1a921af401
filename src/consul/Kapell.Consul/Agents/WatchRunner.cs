using System.ComponentModel;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Consul.Text;
using Kapell.Transport.Probing;
using Microsoft.Extensions.Logging;

namespace Kapell.Consul.Agents;

/// <summary>Runs a watch of the configuration: it repeats a blocking query, and hands each new answer to the handler.</summary>
internal sealed class WatchRunner(WatchDefinition watch, Func<Call, CancellationToken, ValueTask<Reply>> agent,
    TimeProvider time, ILogger log)
{
    private const string UserAgent = "Consul Health Check";
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(2);
    private readonly RepeatedFault _fault = new(log, $"the watch of {watch.Target.TrimEnd('?', '&')}");

    public async Task RunAsync(CancellationToken stopping)
    {
        (ulong index, byte[]? last) = (0, null);
        while (true)
        {
            try
            {
                Reply reply = await agent(new Call("GET", $"{watch.Target}index={index}") { Token = watch.Token }, stopping);

                // Events are stored, and those from before the watch began are not news.
                byte[] body = Shape(reply.Status == 404 && reply.Index > 0 ? null : JsonNode.Parse(reply.Checked().Body),
                    index == 0 ? ulong.MaxValue : index);
                if (reply.Index != index && (last is null || !body.AsSpan().SequenceEqual(last)))
                {
                    await HandleAsync(body, reply.Index.ToString(CultureInfo.InvariantCulture), stopping);
                }

                // After a failure the handler gets the answer again.
                (index, last) = (reply.Index < index ? 0 : reply.Index, body);
                _fault.Report(null);
            }
            catch (Exception e) when (e is ConsulException or IOException or Win32Exception or FormatException
                || (e is OperationCanceledException && !stopping.IsCancellationRequested))
            {
                _fault.Report(e.Message);
                await Task.Delay(RetryPause, time, stopping);
            }
        }
    }

    private byte[] Shape(JsonNode? answer, ulong seen) => Json.Bytes(watch.Type switch
    {
        "key" => answer?[0],
        "event" => Json.Array(answer!.AsArray().Where(e => (ulong)e!["LTime"]! > seen).Select(static e => e!.DeepClone())),
        _ => answer,
    });

    private async Task HandleAsync(byte[] body, string index, CancellationToken stopping)
    {
        if (watch.Args.Length > 0)
        {
            // A program that fails has run, so it is not run again for this answer.
            Script script = new(watch.Args, CheckSettings.Default.OutputMax);
            if (await script.RunAsync([new("CONSUL_INDEX", index)], [.. body, (byte)'\n'], stopping) is not 0 and int code)
            {
                Log.Failed(log, $"the watch handler {watch.Args[0]}", $"exit status {code}: {script.Output}");
            }

            return;
        }

        using CancellationTokenSource late = new(watch.Timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        ProbeRequest request = new(watch.Method, watch.Url,
            [.. HttpCheck.Flatten(watch.Header), ("Content-Type", Reply.JsonType), ("X-Consul-Index", index), ("User-Agent", UserAgent)],
            body);
        using ProbeResponse response =
            await HttpProbe.SendAsync(request, Redirects.All, host => ProbeTls.For(host, !watch.SkipsVerify), either.Token);
        if (response.Code / 100 != 2)
        {
            string text = await HttpCheck.OutputOfAsync(response, CheckSettings.Default.OutputMax, either.Token);
            Log.Failed(log, "an HTTP watch handler", $"status {response.Code}: {text}");
        }
    }
}
