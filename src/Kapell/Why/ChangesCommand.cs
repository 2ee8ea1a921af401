using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.Asking;
using Kapell.Story.Watching;

namespace Kapell.Cli.Why;

/// <summary><c>kapell changes</c>: lists the objects that have changed since a given time, and their writers.</summary>
internal static class ChangesCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell changes [KIND/NAME]",
            "Shows what has changed in the cluster, and who did it. Without --all, each object has one line with the difference between "
                + "then and "
                + "now, and objects with nothing but another status are only counted.");
        ClusterFlags kubeconfig = new(flags);
        FlagValue<string> since = flags.String("since", "10m",
            $"The start of the period: {PastTime.Examples}. The history is a week long.");
        FlagValue<string> space = flags.String("namespace", "", "Only this namespace; for KIND/NAME the default is \"default\".");
        flags.Alias("n", "namespace");
        FlagValue<bool> all = flags.Bool("all", false, "Every single write, also of status and events.");
        ReportFormat format = new(flags);
        flags.Examples.Add("kapell changes --since yesterday -n shop");
        flags.Examples.Add("kapell changes --since 2h --all deployment/web");
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count > 1)
        {
            output.Write(flags.Help());
            return flags.HelpWanted ? 0 : 2;
        }

        HistoryQuery question = new()
        {
            Since = PastTime.Parse(since.Value, time.GetUtcNow(), time.LocalTimeZone), Namespace = space.Value, IsNet = !all.Value,
            WithoutEvents = !all.Value && flags.Arguments.Count == 0, Limit = 2000,
        };
        (string Kind, string Name)? named = flags.Arguments.Count == 1 ? ClusterQuestion.Split(flags.Arguments[0], null) : null;
        await ClusterQuestion.AskAsync(kubeconfig, "kapell-changes",
            "the cluster needs kapell up, of this version", time, async client =>
        {
            if (named is { } one)
            {
                question = question.About(await ClusterQuestion.KindAsync(client, one.Kind, stopping), one.Name);
            }

            HistoryAnswer answer = await new HistoryClient(client).AskAsync(question, stopping);
            if (answer.Writes.Count == 0 && (question.Namespace.Length > 0 || question.Resource is not null))
            {
                await ThrowIfForbiddenAsync(client, question, stopping);
            }

            if (format.IsJson)
            {
                output.WriteLine(ToJson(answer, question).ToJsonString());
            }
            else
            {
                Print(answer, question, time.GetUtcNow(), output);
            }
        });
        return 0;
    }

    /// <summary>Throws if the caller may list nothing of what the question names. The history omits such records in silence.</summary>
    private static async Task ThrowIfForbiddenAsync(KubeClient client, HistoryQuery question, CancellationToken stopping)
    {
        IEnumerable<GroupResource> resources = question.Resource is { } one ? [one]
            : (await WatchedResource.FindAsync(client, stopping)).Resources.Where(static r => r.IsNamespaced)
                .Select(static r => r.Resource.GroupResource);
        foreach (GroupResource resource in resources)
        {
            JsonObject attributes = new()
            {
                ["verb"] = "list", ["group"] = resource.Group, ["resource"] = resource.Resource, ["namespace"] = question.Namespace,
            };
            KubeObject review = await client.CreateAsync(new("authorization.k8s.io", "v1", "selfsubjectaccessreviews"), "",
                new JsonObject { ["spec"] = new JsonObject { ["resourceAttributes"] = attributes } }, stopping);
            if (review.Status.Get("allowed").ValueKind == JsonValueKind.True)
            {
                return;
            }
        }

        string place = question.Namespace.Length > 0 ? $" in the namespace {question.Namespace}" : "";
        throw new UpException($"forbidden: this account may not list {question.Resource?.ToString() ?? "any resource"}{place}",
            "the history shows only what an account may list; ask for that permission, or say another --kubeconfig");
    }

    private static JsonObject ToJson(HistoryAnswer answer, HistoryQuery question) => new()
    {
        ["begin"] = answer.Begin, ["gaps"] = new JsonArray([.. answer.Gaps.Select(static g => (JsonNode)g.Text)]),
        ["truncated"] = answer.Writes.Count == question.Limit,
        ["items"] = new JsonArray([.. answer.Writes.Select(static w => new JsonObject
        {
            ["at"] = w.At, ["revision"] = w.Revision, ["author"] = w.Author, ["deed"] = w.Deed, ["kind"] = w.Kind,
            ["namespace"] = w.Namespace, ["name"] = w.Name, ["message"] = w.Message,
            ["fields"] = new JsonArray(
                [.. w.Changes.Select(static c => new JsonObject { ["path"] = c.Path, ["from"] = c.From, ["to"] = c.To })]),
        })]),
    };

    private static void Print(HistoryAnswer answer, HistoryQuery question, DateTimeOffset now, TextWriter output)
    {
        string[] unknown = [.. answer.Begin <= question.Since ? [] : (string[])[WriteLines.BeginOf(answer.Begin)],
            .. answer.Gaps.Select(static g => g.Text)];
        foreach (string line in unknown)
        {
            output.WriteLine(VisibleText.Line(line));
        }

        if (answer.Writes.Count == question.Limit)
        {
            output.WriteLine($"only the newest {question.Limit} follow; say a shorter --since, a namespace or an object");
        }

        ObjectWrite[] shown = question.IsNet && question.Name.Length == 0 ? [.. answer.Writes.Where(static w => w.IsWanted)]
            : [.. answer.Writes];
        foreach (string line in shown.Length > 0 ? WriteLines.Of(shown, now)
            : [unknown.Length > 0 ? "no change is recorded" : "nothing has changed"])
        {
            output.WriteLine(VisibleText.Line(line));
        }

        if (answer.Writes.Count(static w => w.Message.Length == 0) - shown.Length is > 0 and int others)
        {
            output.WriteLine($"and {CountedNoun.Of(others, "object")} with another status only; --all shows every write");
        }
    }
}
