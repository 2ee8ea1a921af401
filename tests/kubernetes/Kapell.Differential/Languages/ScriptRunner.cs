using System.Text;
using System.Text.RegularExpressions;
using Kapell.Differential.Api;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Kapell.TestKit;

namespace Kapell.Differential.Languages;

/// <summary>Plays the statements that a <see cref="Grammar"/> draws on both servers, and keeps the counts of one language.</summary>
/// <param name="shown">The parts of refusals and warnings that must agree.</param>
internal sealed class ScriptRunner(Servers servers, string language, Regex shown)
{
    private readonly Intended _intended = new("API");
    private readonly List<string> _failures = [];
    private int _requests;
    private int _accepted;

    public async Task PlayAsync(string script, int seed)
    {
        List<string> writes = [];
        bool hasParted = false; // after a write that differed, the servers hold different objects
        foreach (string line in script.Split('\n', StringSplitOptions.RemoveEmptyEntries))
        {
            if (line.Split(' ', 3) is ["UNTIL", string wanted, string probe])
            {
                await servers.BothAsync(client => Wait.ForAsync(
                    () => SendAsync(client, probe), answer => Regex.IsMatch($"{answer}", wanted), answer => $"{line}: {answer}"));
            }
            else if (line.Split(' ', 2) is ["GIVEN", string setup])
            {
                (Answer ours, Answer upstream) = await servers.BothAsync(client => SendAsync(client, setup));
                Assert.True(ours.IsSuccess && upstream.IsSuccess, $"{line}\nours: {ours}\nupstream: {upstream}");
                writes.Add(line);
            }
            else if (!hasParted)
            {
                IReadOnlyList<string> differences = await CompareAsync(line);
                string[] unexplained =
                    [.. differences.Select(static d => "=> " + d).Where(d => !_intended.Explains($"{language} {line} {d}"))];
                if (unexplained.Length > 0)
                {
                    _failures.Add(string.Join("\n    ", [Seeds.HowToRepeat(language, seed), .. writes, line, .. unexplained.Take(3)]));
                }

                if (line.Split(' ')[0] is not ("TRY" or "AS" or "GET" or "TABLE"))
                {
                    writes.Add(line);
                    hasParted = differences.Any(static d => Answers.IsOfContent(d) && !d.Contains(".metadata.generation"));
                }
            }
        }
    }

    /// <summary>Prints the counts, and fails the test if a request differed.</summary>
    public void Finish()
    {
        TestContext.Current.TestOutputHelper!.WriteLine(
            $"{language}: {_requests} requests, {_accepted} accepted by upstream; {_failures.Count} differ.\n{_intended.Summary}");
        Assert.True(_failures.Count == 0, string.Join('\n', _failures));
        Assert.NotEqual(0, _requests);
    }

    private async Task<IReadOnlyList<string>> CompareAsync(string request)
    {
        (Answer ours, Answer upstream) = await servers.BothAsync(client => SendAsync(client, request));
        _requests++;
        _accepted += upstream.IsSuccess ? 1 : 0;
        IReadOnlyList<string> differences = Answers.Differences(ours with { Warnings = [] }, upstream with { Warnings = [] });
        return Shown(ours) == Shown(upstream) ? differences : [.. differences, $"says ours: {Shown(ours)} upstream: {Shown(upstream)}"];
    }

    private string Shown(Answer answer)
    {
        string said = answer.IsSuccess ? string.Join('\n', answer.Warnings) : answer.Body.Text("message");
        return string.Join(' ', shown.Matches(said).Select(static part => part.Value).Distinct().Order(StringComparer.Ordinal));
    }

    private static Task<Answer> SendAsync(ApiClient client, string request, bool isDryRun = false, string? user = null)
    {
        string[] words = request.Split(' ', 3);
        (string verb, string url, string rest) = (words[0], words[1], words.ElementAtOrDefault(2) ?? "");
        Task<Answer> Send(string method, string type) => client.SendBytesAsync(
            method, isDryRun ? $"{url}{(url.Contains('?') ? '&' : '?')}{Step.DryRun}" : url,
            rest.Length > 0 ? YamlToJson.ToUtf8(Encoding.UTF8.GetBytes(rest), out _) : null, type, ApiClient.Json, user);
        return verb switch
        {
            "TRY" => SendAsync(client, $"{url} {rest}", isDryRun: true),
            "AS" => SendAsync(client, rest, isDryRun: true, user: url),
            "GET" => client.SendBytesAsync("GET", url + Uri.EscapeDataString(rest), null, ApiClient.Json, ApiClient.Json, user),
            "TABLE" => client.GetTableAsync(url),
            "MERGE" => Send("PATCH", ApiClient.MergePatch),
            "STRATEGIC" => Send("PATCH", ApiClient.StrategicPatch),
            "APPLY" => Send("PATCH", ApiClient.ApplyPatch),
            _ => Send(verb, ApiClient.Json),
        };
    }
}
