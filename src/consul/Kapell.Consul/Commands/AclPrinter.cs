using System.Globalization;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Text;

namespace Kapell.Consul.Commands;

/// <summary>Prints ACL objects in the layout of Consul's program, which scripts parse.</summary>
internal sealed class AclPrinter(Invocation run, string kind)
{
    private readonly bool _isJson = run["format"] switch
    {
        "json" => true,
        "pretty" => false,
        var other => throw new CommandException($"Unknown format: {other}"),
    };

    private string _indent = "";

    private string[] FieldNames => kind switch
    {
        "auth-method" => ["Name", "Type", "Description"],
        "binding-rule" => ["ID", "AuthMethod", "Description", "BindType", "BindName", "Selector"],
        "token" => ["AccessorID", "SecretID", "Description", "Local"],
        _ => ["ID", "Name", "Description"],
    };

    public void Print(JsonNode? item)
    {
        if (_isJson)
        {
            run.PrintJson(item);
            return;
        }

        PrintFields(item!, omitted: null);
        if (kind == "policy")
        {
            run.Print("Rules:");
            run.PrintData(Encoding.UTF8.GetBytes(item.TextAt("Rules")));
        }
        else if (kind == "auth-method")
        {
            run.Print("Config:");
            run.PrintJson(item!["Config"], "  ");
        }
        else
        {
            run.Print();
        }
    }

    public void PrintList(JsonNode? list)
    {
        if (_isJson)
        {
            run.PrintJson(list);
            return;
        }

        JsonNode[] items = list.Elements();
        string heading = kind == "binding-rule" ? "ID" : "Name";
        foreach (JsonNode item in items)
        {
            if (kind == "token")
            {
                PrintFields(item, omitted: "SecretID");
            }
            else
            {
                run.Print(item.TextAt(heading) + ":");
                _indent = "   ";
                PrintFields(item, omitted: heading);
            }

            if (kind == "token" || item == items[^1])
            {
                run.Print();
            }
        }
    }

    private static string GoTime(JsonNode time) =>
        ((DateTimeOffset)time).UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss.FFFFFFF '+0000 UTC'", CultureInfo.InvariantCulture);

    private void PrintFields(JsonNode item, string? omitted)
    {
        foreach (string field in FieldNames.Where(name => name != omitted))
        {
            Line(field, item.TextAt(field));
        }

        if (kind == "policy")
        {
            Line("Datacenters", string.Join(", ", item["Datacenters"].Strings()));
        }
        else if (kind == "token")
        {
            PrintTimes(item, isListed: omitted is not null);
        }

        if (run.IsOn("meta"))
        {
            Line("Hash", Convert.ToHexStringLower(GoBase64.Decode(item.TextAt("Hash"))));
            Line("Create Index", item.TextAt("CreateIndex"));
            Line("Modify Index", item.TextAt("ModifyIndex"));
        }

        Section("Policies", item["Policies"], static link => $"{link["ID"]} - {link["Name"]}");
        Section("Roles", item["Roles"], static link => $"{link["ID"]} - {link["Name"]}");
        Section("Service Identities", item["ServiceIdentities"], static identity =>
            $"{identity["ServiceName"]} (Datacenters: {string.Join(", ", identity["Datacenters"].Strings().DefaultIfEmpty("all"))})");
        Section("Node Identities", item["NodeIdentities"], static node => $"{node["NodeName"]} (Datacenter: {node["Datacenter"]})");
    }

    private void PrintTimes(JsonNode token, bool isListed)
    {
        Line("Create Time", GoTime(token["CreateTime"]!));
        if (token["ExpirationTime"] is { } end)
        {
            Line("Expiration Time", GoTime(end));
        }

        if (isListed)
        {
            Line("Legacy", $"{token["Legacy"] ?? false}");
        }
    }

    private void Line(string label, string value) => run.Print(_indent + (label + ":").PadRight(kind == "token" ? 18 : 14) + value);

    private void Section(string title, JsonNode? list, Func<JsonNode, string> show)
    {
        if (list.Elements() is { Length: > 0 } entries)
        {
            run.Print($"{_indent}{title}:");
            foreach (JsonNode entry in entries)
            {
                run.Print($"{_indent}   {show(entry)}");
            }
        }
    }
}
