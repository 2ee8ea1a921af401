using System.Text.Json;
using Kapell.SchemaGen;

// usage: Kapell.SchemaGen FACTS WIRE SCHEMA VIEWS
// Writes the schema of the served kinds from the models of the KubernetesClient package, and the C# source of the views.
if (args.Length != 4)
{
    Console.Error.WriteLine("usage: Kapell.SchemaGen FACTS WIRE SCHEMA VIEWS");
    return 2;
}

Facts facts = Facts.Read(File.ReadAllLines(args[0]));
WireFacts wire = WireFacts.Read(File.ReadAllLines(args[1]));
Descriptions descriptions = Descriptions.Load();
byte[] schema = new SchemaWriter(facts, wire, descriptions).Write();
Directory.CreateDirectory(Path.GetDirectoryName(Path.GetFullPath(args[2]))!);
File.WriteAllBytes(args[2], schema);
using StringWriter views = new();
new ViewWriter(JsonElement.Parse(schema).GetProperty("types"), views).Write();
File.WriteAllText(args[3], views.ToString());
return 0;
