using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>The commands below <c>kv</c>.</summary>
internal static class KeyCommands
{
    private const string MissingKey = "Error! Missing KEY argument";

    private static readonly Option Cas = Option.Switch("cas", "Act only if the key still has the index of -modify-index.");
    private static readonly Option ModifyIndex = new("modify-index", "The index for -cas; 0 for a key that must not exist.", Default: "0");

    public static Command[] All { get; } =
    [
        new("kv get [KEY]", "Prints a value, or the keys below a prefix.", "Error querying Consul agent", GetAsync,
            Option.Switch("recurse", "Print every key below the prefix, with its value."),
            Option.Switch("keys", "Print only the names below the prefix, up to the separator."),
            new("separator", "The separator for -keys.", Default: "/"),
            Option.Switch("detailed", "Also print the indexes, flags and session."),
            Option.Switch("base64", "Print values in base64.")),
        new("kv put KEY [DATA]", "Writes a value: the text, @FILE, or - for standard input.", "Error! Failed writing data", PutAsync,
            Cas, ModifyIndex,
            new("flags", "A number that is stored with the value.", Default: "0"),
            Option.Switch("base64", "The data is in base64."),
            Option.Switch("acquire", "Lock the key for -session."),
            Option.Switch("release", "Unlock the key of -session."),
            new("session", "The session's ID.")),
        new("kv delete [KEY]", "Deletes a key.", "Error! Did not delete", DeleteAsync,
            Cas, ModifyIndex, Option.Switch("recurse", "Delete every key below the prefix.")),
        new("kv export [PREFIX]", "Prints keys as JSON.", "Error querying Consul agent", ExportAsync),
        new("kv import DATA", "Writes the keys of an export: @FILE, or - for standard input.", "Error! Failed writing data", ImportAsync,
            new Option("prefix", "A folder for the keys.")),
    ];

    private static string KeyOf(Invocation run) => run[0].StartsWith('/') ? run[0][1..] : run[0];

    private static async Task GetAsync(Invocation run)
    {
        string key = KeyOf(run), path = AgentClient.KeyPath(key);
        if (run.IsOn("keys"))
        {
            foreach (string name in (await run.Agent.GetAsync($"{path}?keys&separator={Uri.EscapeDataString(run["separator"])}")).Strings())
            {
                run.Print(name);
            }

            return;
        }

        bool isTree = run.IsOn("recurse");
        CommandException.ThrowIf(key.Length == 0 && !isTree, MissingKey);
        JsonNode[] entries = (await run.Agent.GetAsync(isTree ? path + "?recurse" : path)).Elements();
        CommandException.ThrowIf(entries.Length == 0 && !isTree, $"Error! No key exists at: {key}");
        foreach (JsonNode entry in entries)
        {
            string label = isTree ? entry.TextAt("Key") + ":" : "";
            if (run.IsOn("detailed"))
            {
                label = (entry == entries[0] ? "" : "\n") + DetailsOf(entry);
            }

            string encoded = entry.TextAt("Value");
            byte[] value = run.IsOn("base64") ? Encoding.ASCII.GetBytes(encoded) : GoBase64.Decode(encoded);
            run.PrintData([.. Encoding.UTF8.GetBytes(label), .. value]);
        }
    }

    private static string DetailsOf(JsonNode entry)
    {
        const int Width = 17;
        string[] fields = ["CreateIndex", "Flags", "Key", "LockIndex", "ModifyIndex", "Session"];
        string lines = string.Concat(fields.Select(field => $"{field,-Width}{entry[field] ?? "-"}\n"));
        return lines + "Value".PadRight(entry["Value"] is null ? 0 : Width);
    }

    private static async Task PutAsync(Invocation run)
    {
        string key = run[0], session = Uri.EscapeDataString(run["session"]);
        byte[] value = run.Data(run[1]);
        value = run.IsOn("base64") ? GoBase64.Decode(Encoding.ASCII.GetString(value)) : value;
        string? mode = Array.Find(["cas", "acquire", "release"], run.IsOn);
        ConsulException.ThrowIf(key.StartsWith('/'), $"Invalid key. Key must not begin with a '/': {key}");
        CommandException.ThrowIf(mode == "cas" && !run.Has("modify-index"), "Must specify -modify-index with -cas!");
        CommandException.ThrowIf(mode is "acquire" or "release" && session.Length == 0,
            "Error! Missing -session (required with -acquire and -release)");
        (string condition, string success, string failure) = mode switch
        {
            "cas" => (CasOf(run), "Data written to", $"Did not write to {key}: CAS failed"),
            "acquire" => ("acquire=" + session, "Lock acquired on", "Did not acquire lock"),
            "release" => ("release=" + session, "Lock released on", "Did not release lock"),
            _ => ("", "Data written to", $"Did not write to {key}"),
        };
        bool isWritten = await run.Agent.TryAsync("PUT", $"{AgentClient.KeyPath(key)}?{run.Parameters("flags")}&{condition}", value);
        CommandException.ThrowIf(!isWritten, "Error! " + failure);
        run.Print($"Success! {success}: {key}");
    }

    private static async Task DeleteAsync(Invocation run)
    {
        string key = KeyOf(run), path = AgentClient.KeyPath(key);
        bool isCas = run.IsOn("cas"), isTree = run.IsOn("recurse"), hasIndex = run["modify-index"] != "0";
        CommandException.ThrowIf(key.Length == 0 && !isTree, MissingKey);
        CommandException.ThrowIf(isCas && !hasIndex, "Must specify -modify-index with -cas!");
        CommandException.ThrowIf(!isCas && hasIndex, "Cannot specify -modify-index without -cas!");
        CommandException.ThrowIf(isCas && isTree, "Cannot specify both -cas and -recurse!");
        if (isTree)
        {
            await run.WriteAsync("DELETE", path + "?recurse", $"Success! Deleted keys with prefix: {key}");
            return;
        }

        bool isDeleted = await run.Agent.TryAsync("DELETE", isCas ? $"{path}?{CasOf(run)}" : path, []);
        CommandException.ThrowIf(!isDeleted, $"Error! Did not delete key {key}: CAS failed");
        run.Print($"Success! Deleted key: {key}");
    }

    private static string CasOf(Invocation run) => "cas=" + Uri.EscapeDataString(run["modify-index"]);

    private static async Task ExportAsync(Invocation run)
    {
        static JsonObject Exported(JsonNode entry) =>
            new() { ["key"] = entry.TextAt("Key"), ["flags"] = (ulong)entry["Flags"]!, ["value"] = entry.TextAt("Value") };

        JsonNode? entries = await run.Agent.GetAsync(AgentClient.KeyPath(KeyOf(run)) + "?recurse");
        run.PrintJson(Json.Array(entries.Elements().Select(Exported)), "\t");
    }

    private static async Task ImportAsync(Invocation run)
    {
        // The whole file is read first, so that a malformed one writes nothing.
        string folder = run["prefix"].Trim('/') is { Length: > 0 } prefix ? prefix + "/" : "";
        (string Key, ulong Flags, byte[] Value)[] entries = [.. Fields.Flat(Fields.Parse(run.Data(run[0])))
            .Select(static json => new Fields([json], isConfiguration: false))
            .Select(entry => (folder + entry.Text("key"), entry.Unsigned("flags"), GoBase64.Decode(entry.Text("value"))))];
        foreach ((string key, ulong flags, byte[] value) in entries)
        {
            await run.Agent.SendAsync("PUT", $"{AgentClient.KeyPath(key)}?flags={flags}", value, run.Stopping);
            run.Print($"Imported: {key}");
        }
    }
}
