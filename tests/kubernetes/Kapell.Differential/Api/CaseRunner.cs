using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;
using Kapell.TestKit;

namespace Kapell.Differential.Api;

/// <summary>Plays cases on both servers, shrinks those that differ, and keeps the counts of one test.</summary>
internal sealed class CaseRunner(Servers servers)
{
    private const int ShrunkMax = 100;
    private readonly Intended _intended = new("API");
    private readonly List<string> _failures = [];
    private int _requests;
    private int _accepted;
    private int _otherCodes;

    public async Task RunAsync(Subject subject, int seed, IReadOnlyList<Step> steps)
    {
        if (await PlayAsync(subject, steps) is not { } failure)
        {
            return;
        }

        async Task<bool> DiffersAsync(IReadOnlyList<Step> fewer)
        {
            Failure? smaller = _failures.Count < ShrunkMax ? await PlayAsync(subject, fewer) : null;
            failure = smaller ?? failure;
            return smaller is not null;
        }

        steps = [.. failure.Steps.TakeLast(1)];
        if (!await DiffersAsync(steps))
        {
            steps = await Shrinker.ShrinkAsync(failure.Steps, DiffersAsync);
        }

        foreach (Step step in steps.Where(static step => step.Changes.Count > 1))
        {
            Step[] With(IReadOnlyList<Change> changes) => [.. steps.Select(one => one == step ? step with { Changes = changes } : one)];
            steps = With(await Shrinker.ShrinkAsync(step.Changes, changes => DiffersAsync(With(changes))));
        }

        Fail(subject.Name, seed, [.. failure.Steps.Select(static step => $"{step}"), .. failure.Differences.Take(3)]);
    }

    /// <summary>Compares the answers to a request that needs no shrinking.</summary>
    public void Check(string name, int seed, string request, (Answer Ours, Answer Upstream) answers, bool ignoresStatus = false)
    {
        if (Unexplained($"{name} {request}", Compare(answers, ignoresStatus)) is { Length: > 0 } differences)
        {
            Fail(name, seed, [request, .. differences]);
        }
    }

    /// <summary>Prints the counts, and fails the test if a case differed.</summary>
    public void Finish()
    {
        TestContext.Current.TestOutputHelper!.WriteLine($"{_requests} requests, {_accepted} accepted by both, {_otherCodes} refused with "
            + $"different codes; {_failures.Count} cases differ. Intended differences:\n{_intended.Summary}");
        Assert.True(_failures.Count == 0, string.Join('\n', _failures));
    }

    private void Fail(string name, int seed, string[] lines) =>
        _failures.Add(string.Join("\n    ", [Seeds.HowToRepeat(name, seed), .. lines]));

    private string[] Unexplained(string request, IReadOnlyList<string> differences) =>
        [.. differences.Select(static difference => "=> " + difference).Where(line => !_intended.Explains($"{request} {line}"))];

    private async Task<Failure?> PlayAsync(Subject subject, IReadOnlyList<Step> steps)
    {
        Step[] writes = [.. steps.Where(static step => !step.IsCreate)];
        Failure? failure = await PlayStepsAsync(subject, [], [.. steps.Where(static step => step.IsCreate)]);
        if (failure is not null || writes.Length == 0)
        {
            return failure;
        }

        Step[] setup = [new(Verb.Apply, subject.Main, [], "fieldManager=first")];
        if (subject.Main.Body["status"] is { } status)
        {
            Target target = subject.Targets.Single(static target => target.Subresource == "/status");
            setup = [.. setup, new(Verb.Update, target, [new Change(["status"], status)], "fieldManager=reporter")];
        }

        failure = await PlayStepsAsync(subject, setup, writes);
        await Task.WhenAll(RemoveAsync(servers.Ours, subject), RemoveAsync(servers.Upstream, subject));
        return failure;
    }

    private async Task<Failure?> PlayStepsAsync(Subject subject, Step[] setup, Step[] steps)
    {
        IReadOnlyList<string> fromSetup = [];
        foreach ((int index, Step step) in setup.Concat(steps).Index())
        {
            (Answer ours, Answer upstream) = await servers.BothAsync(client => step.SendAsync(client, subject));
            IReadOnlyList<string> differences = Compare((ours, upstream), subject.SteersServer);
            if (!differences.Any(Answers.IsOfContent) && (ours.IsSuccess || step.Target.Subresource == "/eviction"))
            {
                differences = [.. differences, .. await CompareEffectAsync(subject, step)];
            }

            // Only an apply tells a zero from an absent field.
            bool isApply = step.Verb is Verb.Apply or Verb.ApplyPart;
            string[] relevant = [.. differences.Where(line => isApply || !line.EndsWith(Answers.OfZero, StringComparison.Ordinal))];
            if (Unexplained($"{subject.Name} {step}", relevant) is { Length: > 0 } unexplained)
            {
                return new Failure([.. steps.Take(index + 1 - setup.Length)], unexplained);
            }

            if (index < setup.Length)
            {
                Assert.True(upstream.IsSuccess, $"The sample {subject.Name} is invalid: {upstream}");
                fromSetup = differences;
            }
            else if (step.Writes && differences.Except(fromSetup).Any(Answers.IsOfContent))
            {
                return null; // after a tolerated difference, the servers hold different objects
            }
        }

        return null;
    }

    /// <summary>Compares what a step's own answer does not show.</summary>
    private async Task<IReadOnlyList<string>> CompareEffectAsync(Subject subject, Step step)
    {
        if (step.Verb == Verb.Delete || step.Target.Schema != subject.Main.Schema)
        {
            return Compare(await servers.BothAsync(client => client.GetAsync(subject.Url)), subject.SteersServer);
        }

        if (step.Writes && !step.IsCreate && !subject.SteersServer)
        {
            return Compare(await servers.BothAsync(client => client.GetTableAsync(subject.Url)), ignoresStatus: false);
        }

        if (step.Verb != Verb.Protobuf)
        {
            return [];
        }

        string url = $"{subject.Collection}?{step.Query}";
        byte[] json = JsonBytes.Of(step.Changed(step.Target.Body));
        (Answer ours, Answer upstream) =
            await servers.BothAsync(client => client.SendBytesAsync("POST", url, json, ApiClient.Json, ApiClient.Protobuf));
        if (!ours.IsSuccess || !upstream.IsSuccess)
        {
            return Compare((ours, upstream), subject.SteersServer);
        }

        Task<Answer> PostAsync(ApiClient to, Answer from) => to.SendBytesAsync("POST", url, from.Bytes, ApiClient.Protobuf, ApiClient.Json);
        (Answer decodedByUs, Answer expected) = await servers.BothAsync(client => PostAsync(client, upstream));
        Answer encodedByUs = await PostAsync(servers.Upstream, ours);
        return [.. Compare((decodedByUs, expected), subject.SteersServer), .. Compare((encodedByUs, expected), subject.SteersServer)];
    }

    private IReadOnlyList<string> Compare((Answer Ours, Answer Upstream) answers, bool ignoresStatus)
    {
        (Answer ours, Answer upstream) = answers;
        _requests++;
        _accepted += ours.IsSuccess && upstream.IsSuccess ? 1 : 0;
        _otherCodes += !ours.IsSuccess && !upstream.IsSuccess && ours.Code != upstream.Code ? 1 : 0;
        return Answers.Differences(ours, upstream, ignoresStatus);
    }

    /// <summary>Deletes the stored sample, doing the work of the controllers that would remove its finalizers.</summary>
    private static Task<Answer> RemoveAsync(ApiClient client, Subject subject)
    {
        return Wait.ForAsync(TryAsync, static answer => answer.Code == 404, static answer => answer.Text);

        async Task<Answer> TryAsync()
        {
            await client.SendAsync("DELETE", subject.Url + "?gracePeriodSeconds=0&propagationPolicy=Background");
            Answer left = await client.GetAsync(subject.Url);
            if (!left.IsSuccess || subject.Kind == "CustomResourceDefinition")
            {
                return left;
            }

            if (left.Body.Object("spec")?.Remove("finalizers") == true)
            {
                return await client.SendAsync("PUT", subject.Url + "/finalize", left.Body);
            }

            JsonObject patch = new() { ["metadata"] = new JsonObject { ["finalizers"] = null } };
            return await client.SendAsync("PATCH", subject.Url, patch, ApiClient.MergePatch);
        }
    }

    /// <param name="Steps">The steps up to the one that differed; none if the sample itself differed.</param>
    private sealed record Failure(IReadOnlyList<Step> Steps, string[] Differences);
}
