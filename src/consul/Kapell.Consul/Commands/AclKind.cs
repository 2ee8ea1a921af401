using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Remote;
using Kapell.Consul.Tables;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>A kind of ACL object, with the commands that create, read, update, delete and list it.</summary>
/// <param name="Key">The field that identifies an object in a route.</param>
/// <param name="Texts">The flags that each set one field.</param>
/// <param name="Lists">The flags that set links, identities and data centres.</param>
internal sealed record AclKind(string Name, string Plural, string Key, (string Field, Option Flag)[] Texts, Option[] Lists)
{
    public static readonly Option[] Output =
        [new("format", "pretty or json.", Default: "pretty"), Option.Switch("meta", "Also print the indexes.")];

    private static readonly string[] CreationFlags = ["accessor", "secret", "expires-ttl", "local"];

    private string Title => Name.Replace('-', ' ');

    private bool IsToken => Name == "token";

    public Command[] Commands()
    {
        Option[] fields = [.. Texts.Select(static text => text.Flag), .. Lists];
        Option[] id = Key == "Name" ? [] : [new("id", $"The {Title}'s ID, or a unique beginning of it.")];
        Option[] merging = [Option.Switch("no-merge", "Clear the fields that no flag sets.")];
        Option[] self = [];
        if (IsToken)
        {
            id = [.. id, new("accessor-id", "The same as -id.")];
            self = [Option.Switch("self", "Read the token of this call.")];
            merging = [.. AclLinks.MergeFlags.Select(static flag => Option.Switch(flag, "Add to the list instead of replacing it."))];
            merging = [.. merging, .. AclLinks.Appending];
        }

        Option[] finding = [.. id, .. fields.Where(static flag => flag.Name == "name")];
        return
        [
            new($"acl {Name} create", $"Creates an ACL {Title}.", $"Failed to create new {Title}", CreateAsync, [.. fields, .. Output]),
            new($"acl {Name} read", $"Prints an ACL {Title}.", $"Error reading {Title}", ReadAsync, [.. finding, .. self, .. Output]),
            new($"acl {Name} update", $"Changes an ACL {Title}.", $"Error updating {Title}", UpdateAsync,
                [.. id, .. fields.Where(flag => !CreationFlags.Contains(flag.Name)), .. merging, .. Output]),
            new($"acl {Name} delete", $"Deletes an ACL {Title}.", $"Error deleting {Title}", DeleteAsync, finding),
            new($"acl {Name} list", $"Lists the ACL {Plural.Replace('-', ' ')}.", $"Failed to retrieve the {Title} list", ListAsync,
                [.. fields.Where(static flag => flag.Name == "method"), .. Output]),
        ];
    }

    /// <summary>Returns the key of the object that the flags name.</summary>
    public async Task<string> FindAsync(Invocation run)
    {
        if (Key == "Name")
        {
            return run.Required("name");
        }

        string id = run.Has("accessor-id") ? run["accessor-id"] : run["id"];
        if (id.Length > 0)
        {
            return IsToken && id == "anonymous" ? AclTable.AnonymousToken : await CompleteAsync(run, Plural, Key, id);
        }

        CommandException.ThrowIf(run["name"].Length == 0, $"Must specify the {Title} with -id, or with -name if it has one");
        JsonNode[] all = (await run.Agent.GetAsync("acl/" + Plural)).Elements();
        return Array.Find(all, one => one.TextAt("Name") == run["name"])?.TextAt(Key)
            ?? throw new CommandException($"Error determining {Title} ID: No such {Title} with name {run["name"]}");
    }

    /// <summary>Returns the only ID with a prefix.</summary>
    public static async Task<string> CompleteAsync(Invocation run, string plural, string key, string prefix)
    {
        if (Uuid.IsValid(prefix))
        {
            return prefix;
        }

        string[] ids = [.. (await run.Agent.GetAsync("acl/" + plural)).Elements()
            .Select(one => one.TextAt(key)).Where(id => prefix.Length > 0 && id.StartsWith(prefix, StringComparison.Ordinal))];
        ConsulException.ThrowIf(ids.Length != 1, $"{ids.Length} {plural} have an ID that begins with {GoQuote.Of(prefix)}");
        return ids[0];
    }

    private string PathOf(string key) => $"acl/{Name}/{AgentClient.Escape(key)}";

    private async Task<JsonNode> GetAsync(Invocation run, string key) =>
        await run.Agent.GetAsync(PathOf(key)) ?? throw new ConsulException($"{GoQuote.Of(key)} not found");

    private async Task CreateAsync(Invocation run)
    {
        AclPrinter printer = new(run, Name);
        JsonObject body = Name == "binding-rule" ? new() { ["BindType"] = "service" } : [];
        await FillAsync(run, body);
        CommandException.ThrowIf(Name is "token" or "role" && !Lists.Any(flag => run.Has(flag.Name)),
            $"Cannot create a {Name} without specifying one of {string.Join(", ", Lists.Select(static flag => "-" + flag.Name))}");
        printer.Print(await run.Agent.WriteAsync("PUT", "acl/" + Name, body));
    }

    private async Task ReadAsync(Invocation run) =>
        new AclPrinter(run, Name).Print(await GetAsync(run, run.IsOn("self") ? "self" : await FindAsync(run)));

    private async Task UpdateAsync(Invocation run)
    {
        AclPrinter printer = new(run, Name);
        string key = await FindAsync(run);
        JsonNode old = await GetAsync(run, key);
        JsonNode body = run.IsOn("no-merge") ? new JsonObject() : old;
        await FillAsync(run, body);
        printer.Print(await run.Agent.WriteAsync("PUT", PathOf(key), body));
    }

    private async Task DeleteAsync(Invocation run)
    {
        string key = await FindAsync(run);
        string title = char.ToUpperInvariant(Title[0]) + Title[1..];
        await run.WriteAsync("DELETE", PathOf(key), $"{title} {GoQuote.Of(key)} deleted successfully");
    }

    private async Task ListAsync(Invocation run) =>
        new AclPrinter(run, Name).PrintList(await run.Agent.GetAsync($"acl/{Plural}?authmethod={Uri.EscapeDataString(run["method"])}"));

    private async Task FillAsync(Invocation run, JsonNode body)
    {
        foreach ((string field, Option flag) in Texts.Where(text => run.Has(text.Flag.Name)))
        {
            string value = run[flag.Name];
            if (field.Split('.') is [string block, string member])
            {
                (body[block] ??= new JsonObject())[member] = Encoding.UTF8.GetString(run.Data(value));
                continue;
            }

            body[field] = field switch
            {
                "Rules" => Encoding.UTF8.GetString(run.Data(value)),
                "Config" => JsonNode.Parse(run.Data(value)),
                "Local" => run.IsOn(flag.Name),
                _ => value,
            };
        }

        if (run.Has("valid-datacenter"))
        {
            body["Datacenters"] = Json.Array(run.All("valid-datacenter"));
        }

        if (Name is "token" or "role")
        {
            await AclLinks.FillAsync(run, body, alwaysMerges: !IsToken);
        }
    }
}
