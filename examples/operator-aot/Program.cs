using System.Text.Json.Serialization;
using k8s.Models;
using Kapell.Client.Models;
using Microsoft.Extensions.Hosting;
using Operator;

// The quickstart's operator without reflection, for dotnet publish with Native AOT.
// "Operator manifests NAMESPACE" prints its CustomResourceDefinition and RBAC rules.
HostApplicationBuilder builder = Host.CreateApplicationBuilder();
builder.Services.AddKubeController<Website, WebsiteReconciler>(OperatorJson.Default.Website)
    .ConfigureKubeOperator(options => options.InstallDefinitions = options.LeaderElection = true);
using IHost host = builder.Build();
if (args is ["manifests", string ns])
{
    Console.WriteLine(host.Services.GetKubeManifests(ns));
    return;
}

await host.RunAsync();

[JsonSourceGenerationOptions(GenerationMode = JsonSourceGenerationMode.Metadata, UseStringEnumConverter = true)]
[JsonSerializable(typeof(Website))]
[JsonSerializable(typeof(V1Deployment))]
[JsonSerializable(typeof(V1ConfigMap))]
internal sealed partial class OperatorJson : JsonSerializerContext;
