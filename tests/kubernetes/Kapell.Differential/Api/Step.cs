using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>How a <see cref="Step"/> sends its changes.</summary>
internal enum Verb
{
    Create,

    /// <summary>A create whose answer is protobuf, which is then posted to the other server.</summary>
    Protobuf,

    /// <summary>A PUT of the stored object.</summary>
    Update,

    /// <summary>A PUT of the sample, which lacks what the server has filled in.</summary>
    Replace,
    JsonPatch,
    Merge,
    Strategic,
    Apply,

    /// <summary>An apply of the changed fields alone.</summary>
    ApplyPart,

    /// <summary>A delete, whose changes are its options.</summary>
    Delete,
    List,
}

/// <summary>One request of a case.</summary>
internal sealed record Step(Verb Verb, Target Target, IReadOnlyList<Change> Changes, string Query)
{
    public const string DryRun = "dryRun=All";

    /// <summary>True if the step runs before the sample is stored.</summary>
    public bool IsCreate => Verb is Verb.Create or Verb.Protobuf && !Target.IsPosted;

    public bool Writes => Verb != Verb.List && !Query.Contains(DryRun, StringComparison.Ordinal);

    public JsonObject Changed(JsonObject document)
    {
        JsonObject copy = document.DeepClone().AsObject();
        foreach (Change change in Changes)
        {
            change.ApplyTo(copy);
        }

        return copy;
    }

    public Task<Answer> SendAsync(ApiClient client, Subject subject)
    {
        string url = $"{(IsCreate || Verb == Verb.List ? subject.Collection : subject.Url)}{Target.Subresource}?{Query}";
        return Verb switch
        {
            Verb.List => client.GetAsync(url),
            Verb.Create or Verb.Protobuf => client.SendAsync("POST", url, Changed(Target.Body)),
            Verb.Update or Verb.Replace => PutAsync(client, subject, url),
            Verb.JsonPatch => Patch(new JsonArray([.. Changes.Select(static change => change.AsOperation())]), ApiClient.JsonPatch),
            Verb.Merge => Patch(Part(), ApiClient.MergePatch),
            Verb.Strategic => Patch(Part(), ApiClient.StrategicPatch),
            Verb.Apply => Patch(Changed(Target.Body), ApiClient.ApplyPatch),
            Verb.ApplyPart => Patch(Named(Part()), ApiClient.ApplyPatch),
            _ => client.SendAsync("DELETE", url, Changed([])),
        };

        Task<Answer> Patch(JsonNode body, string type) => client.SendAsync("PATCH", url, body, type);
    }

    public override string ToString() => $"{Verb}{Target.Subresource}?{Query} {string.Join(' ', Changes)}";

    private JsonObject Part() => Patches.Between(Target.Body, Changed(Target.Body), Target.Schema, Verb)!.AsObject();

    private JsonObject Named(JsonObject part)
    {
        part.TakeFrom("apiVersion", Target.Body);
        part.TakeFrom("kind", Target.Body);
        part.ObjectOrNew("metadata").TakeFrom("name", Target.Body.Object("metadata")!);
        return part;
    }

    private async Task<Answer> PutAsync(ApiClient client, Subject subject, string url)
    {
        string source = Target.Subresource == "/scale" ? subject.Url + "/scale" : subject.Url;
        Answer stored = await client.GetAsync(source);
        if (!stored.IsSuccess)
        {
            return stored;
        }

        JsonObject body = (Verb == Verb.Update ? stored.Body : Target.Body).DeepClone().AsObject();
        body.ObjectOrNew("metadata").TakeFrom("resourceVersion", stored.Body.Object("metadata")!);
        Answer answer = await client.SendAsync("PUT", url, Changed(body));
        bool lostRace = answer.Code == 409 && (await client.GetAsync(source)).Text != stored.Text;
        return lostRace ? await PutAsync(client, subject, url) : answer;
    }
}
