using System.Text.Json.Nodes;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Api;

/// <summary>Generates the steps of one case: creates as dry runs, then writes to the stored sample by two managers.</summary>
internal sealed class StepGenerator(Subject subject, Random random)
{
    private readonly ValueGenerator _values = new(random);

    public IReadOnlyList<Step> Steps(int creates, int writes) =>
        [.. Enumerable.Range(0, creates).Select(_ => Create()), .. Enumerable.Range(0, subject.IsStored ? writes : 0).Select(_ => Write())];

    private Step Create() => new(random.OneIn(8) ? Verb.Protobuf : Verb.Create, subject.Main, Changes(subject.Main), Step.DryRun);

    private Step Write()
    {
        if (!subject.SteersServer && random.OneIn(25))
        {
            return Delete();
        }

        Target target = subject.SteersServer || random.OneIn(2) ? subject.Main : random.Pick(subject.Targets);
        Verb verb = target.IsPosted ? Verb.Create : random.Pick(
            Verb.Update, Verb.Replace, Verb.JsonPatch, Verb.Merge, Verb.Strategic, Verb.Apply, Verb.Apply, Verb.ApplyPart, Verb.ApplyPart);
        List<string> query = ["fieldManager=" + random.Pick("first", "second")];
        if (verb is Verb.Apply or Verb.ApplyPart && random.OneIn(2))
        {
            query.Add("force=true");
        }

        if (random.OneIn(5))
        {
            query.Add("fieldValidation=Strict");
        }

        if (subject.SteersServer || random.OneIn(5))
        {
            query.Add(Step.DryRun);
        }

        return new Step(verb, target, Changes(target), string.Join('&', query));
    }

    private Step Delete()
    {
        Change[] options =
        [
            new(["propagationPolicy"], random.Pick("Orphan", "Foreground", "Background", "")),
            new(["orphanDependents"], random.OneIn(2)),
            new(["gracePeriodSeconds"], random.Pick(-1, 0, 1000, 2000)),
            new(["preconditions", random.Pick("uid", "resourceVersion")], "1"),
            new(["dryRun"], new JsonArray(random.Pick("All", "All", "a"))),
        ];
        return new Step(Verb.Delete, subject.Main, [.. options.Where(_ => random.OneIn(3))], "");
    }

    private Change[] Changes(Target target)
    {
        Place[] places = target.Focus is { } focus && !random.OneIn(8)
            ? [.. PlacesIn(new Place([focus], target.Body[focus] ?? new JsonObject(), target.Schema.Child(focus)))]
            : [.. PlacesIn(new Place([], target.Body, target.Schema))];
        return
        [
            .. Enumerable.Range(0, random.Pick(1, 1, 1, 2, 3)).Select(_ => ChangeAt(random.Pick(places)))
                .Where(static change => change.Path is not ["apiVersion" or "kind"]),
        ];
    }

    private static IEnumerable<Place> PlacesIn(Place place)
    {
        IEnumerable<Place> children = place.Value switch
        {
            JsonObject fields => fields.Select(field => new Place([.. place.Path, field.Key], field.Value, place.Schema.Child(field.Key))),
            JsonArray items => items.Select((item, i) => new Place([.. place.Path, i], item, place.Schema.Items)),
            _ => [],
        };

        // An object with many properties is chosen more often, for the sake of those that the sample lacks.
        int weight = 1 + Math.Min(place.Schema.Properties.Count / 4, place.Schema.Name == "ObjectMeta" ? 1 : 3);
        return children.Where(static child => child.Path is not ["apiVersion" or "kind"]).SelectMany(PlacesIn)
            .Concat(Enumerable.Repeat(place, weight));
    }

    private Change ChangeAt(Place place)
    {
        if (place.Value is JsonObject && (place.Path.Length == 0 || !random.OneIn(5)))
        {
            string name = random.OneIn(40) ? "unknown" : _values.NameIn(place.Schema);
            return new Change([.. place.Path, name], _values.Of(place.Schema.Child(name), random.OneIn(3)));
        }

        Change Items(IEnumerable<JsonNode?> items) => new(place.Path, new JsonArray([.. items.Select(static item => item?.DeepClone())]));

        return (random.Next(12), place.Value) switch
        {
            (0 or 1, _) => new Change(place.Path, null, Removes: true),
            (2, _) => new Change(place.Path, null),
            (3, JsonValue) when random.OneIn(3) => new Change(place.Path, random.Pick<JsonNode>(true, 1.5, "a", new JsonObject())),
            (3 or 4, JsonObject) => new Change(place.Path, new JsonObject()),
            (3 or 4, JsonArray) => Items([]),
            (5, JsonArray items) => Items(items.Reverse()),
            (6, JsonArray items) => Items(items.Concat(items.Take(1))),
            (7 or 8 or 9, JsonArray items) => Items(items.Append(_values.Of(place.Schema.Items))),
            _ => new Change(place.Path, _values.Of(place.Schema, isOdd: !random.OneIn(3))),
        };
    }

    private sealed record Place(object[] Path, JsonNode? Value, Schema Schema);
}
