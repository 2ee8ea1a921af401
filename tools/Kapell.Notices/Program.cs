using Kapell.Notices;

if (args is not [string version, string cache, string folder])
{
    Console.Error.WriteLine("usage, in the checkout: Kapell.Notices VERSION NUGET-CACHE FOLDER; writes the notices and the SBOM");
    return 2;
}

Dependency[] shipped =
[
    .. Dependency.OfRuntime(),
    .. Dependency.OfLockFile("src/Kapell/packages.lock.json", cache),
    Dependency.OfLockFile("tools/Kapell.SchemaGen/packages.lock.json", cache).Single(static d => d.Name == "KubernetesClient"),
];
File.WriteAllText(Path.Combine(folder, "THIRD-PARTY-NOTICES"), Documents.Notices(shipped));
File.WriteAllText(Path.Combine(folder, $"kapell-{version}.cdx.json"), Documents.Sbom(version, shipped));
return 0;
