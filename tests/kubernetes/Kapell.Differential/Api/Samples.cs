using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Machinery.Yaml;

namespace Kapell.Differential.Api;

/// <summary>The valid objects in <c>Data</c>.</summary>
internal static class Samples
{
    public static IEnumerable<JsonObject> Read(string file = "objects.yaml")
    {
        string text = File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "Data", file));
        foreach (string document in text.Split("\n---\n"))
        {
            JsonObject o = (JsonObject)(YamlToJson.Convert(Encoding.UTF8.GetBytes(document), out _)
                ?? throw new InvalidDataException($"Data/{file} has an empty document"));
            if (o["kind"]!.GetValue<string>() == "CertificateSigningRequest")
            {
                o["spec"]!["request"] = Convert.ToBase64String(Encoding.ASCII.GetBytes(Request()));
            }

            yield return o;
        }
    }

    private static string Request()
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        return new CertificateRequest("CN=a", key, HashAlgorithmName.SHA256).CreateSigningRequestPem();
    }
}
