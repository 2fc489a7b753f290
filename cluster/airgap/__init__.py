"""How a bundle crosses an air gap: as a file, a text, or QR codes; pure, and blind to what the bundle says."""
